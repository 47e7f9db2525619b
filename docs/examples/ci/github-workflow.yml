# Save as .github/workflows/tutti.yml. The guide is docs/guides/infrastructure/ci.md.
name: tutti

on:
  pull_request:
  push:
    branches: [main]

permissions: {}

concurrency:
  group: tutti-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash # adds pipefail

env:
  TUTTI_SERVER: ${{ vars.TUTTI_SERVER }}
  TUTTI_CA: ${{ vars.TUTTI_CA }}
  TUTTICTL_URL: ${{ vars.TUTTICTL_URL }}
  TUTTICTL_SHA256: ${{ vars.TUTTICTL_SHA256 }}

jobs:
  plan:
    # Pull requests from forks get no ID token.
    if: github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-latest
    permissions:
      contents: read
      id-token: write
      pull-requests: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - &sign-in
        name: Install tuttictl and sign in
        run: |
          cd "$RUNNER_TEMP"
          curl -fsSL -o tuttictl "$TUTTICTL_URL"
          echo "$TUTTICTL_SHA256  tuttictl" | sha256sum -c
          chmod +x tuttictl
          echo "$RUNNER_TEMP" >> "$GITHUB_PATH"
          export KUBECONFIG="$RUNNER_TEMP/kubeconfig"
          echo "KUBECONFIG=$KUBECONFIG" >> "$GITHUB_ENV"
          echo "$TUTTI_CA" > ca.crt
          curl -fsS -H "Authorization: Bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" \
            "$ACTIONS_ID_TOKEN_REQUEST_URL&audience=tutti-prod" | jq -r .value |
            ./tuttictl login --server "$TUTTI_SERVER" --ca ca.crt --issuer github -n shop --token-file -
      - name: Plan
        run: |
          # The exit code 2 means that there are changes. The log gets the untruncated plan.
          tuttictl plan -R -f deploy/ || true
          tuttictl plan -R -f deploy/ -o markdown > "$RUNNER_TEMP/plan.md" || [ $? -eq 2 ]
      - name: Comment
        if: ${{ !cancelled() }}
        env:
          GITHUB_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
          COMMIT: ${{ github.event.pull_request.head.sha }}
        run: |
          cd "$RUNNER_TEMP"
          [ -s plan.md ] || echo "### Plan: failed, see the job log" > plan.md
          marker="<!-- tuttictl plan: shop -->"
          issues="$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/issues"
          api() { curl -fsS -H "Authorization: Bearer $GITHUB_TOKEN" -H "Content-Type: application/json" "$@"; }
          printf '%s\nCommit %s\n\n' "$marker" "$COMMIT" | cat - plan.md | jq -Rs '{body: .}' > comment.json
          id=$(api "$issues/$NUMBER/comments?per_page=100" | jq --arg marker "$marker" \
            'map(select(.user.login == "github-actions[bot]" and (.body | startswith($marker))))[0].id // empty')
          if [ -n "$id" ]; then
            api -o /dev/null --data-binary @comment.json -X PATCH "$issues/comments/$id"
          else
            api -o /dev/null --data-binary @comment.json "$issues/$NUMBER/comments"
          fi

  apply:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - *sign-in
      - name: Apply
        run: tuttictl apply -R -f deploy/ --wait
