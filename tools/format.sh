# ./dev format: formats all C sources in place.

dev_format() {
    local files
    need format
    mapfile -t files < <(c_files)
    format_files -i "${files[@]}"
}
