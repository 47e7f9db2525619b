# Save in the root of the repository. The guide is docs/guides/infrastructure/ci.md.
.tutti:
  image: debian:13-slim
  id_tokens:
    TUTTI_ID_TOKEN:
      aud: tutti-prod
  before_script:
    - |
      if ! command -v curl || ! command -v jq; then
        apt-get update -q && apt-get install -qy --no-install-recommends ca-certificates curl jq
      fi
    - |
      work=$(mktemp -d)
      curl -fsSL -o "$work/tuttictl" "$TUTTICTL_URL"
      echo "$TUTTICTL_SHA256  $work/tuttictl" | sha256sum -c
      chmod +x "$work/tuttictl"
      export PATH="$work:$PATH" KUBECONFIG="$work/kubeconfig"
      echo "$TUTTI_CA" > "$work/ca.crt"
      echo "$TUTTI_ID_TOKEN" |
        tuttictl login --server "$TUTTI_SERVER" --ca "$work/ca.crt" --issuer gitlab -n shop --token-file -

plan:
  extends: .tutti
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  interruptible: true
  script:
    - |
      # The log gets the untruncated plan.
      tuttictl plan -R -f deploy/ || true
      status=0
      tuttictl plan -R -f deploy/ -o markdown > "$work/plan.md" || status=$?
    - |
      cd "$work"
      [ -s plan.md ] || echo "### Plan: failed, see the job log" > plan.md
      marker="<!-- tuttictl plan: shop -->"
      notes="$CI_API_V4_URL/projects/$CI_MERGE_REQUEST_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes"
      api() { curl -fsS -H "PRIVATE-TOKEN: $COMMENT_TOKEN" -H "Content-Type: application/json" "$@"; }
      printf '%s\nCommit %s\n\n' "$marker" "$CI_COMMIT_SHA" | cat - plan.md | jq -Rs '{body: .}' > comment.json
      bot=$(api "$CI_API_V4_URL/user" | jq .id)
      id=$(api "$notes?sort=asc&per_page=100" | jq --arg marker "$marker" --argjson bot "$bot" \
        'map(select(.author.id == $bot and (.body | startswith($marker))))[0].id // empty')
      if [ -n "$id" ]; then
        api -o /dev/null --data-binary @comment.json -X PUT "$notes/$id"
      else
        api -o /dev/null --data-binary @comment.json "$notes"
      fi
    - |
      # The exit code 2 means that there are changes.
      [ "$status" -eq 0 ] || [ "$status" -eq 2 ]

apply:
  extends: .tutti
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  resource_group: shop
  script:
    - tuttictl apply -R -f deploy/ --wait
