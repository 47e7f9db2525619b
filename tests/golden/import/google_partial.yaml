- project:
    assign:
      - id: ${sys.get_env("GOOGLE_CLOUD_PROJECT_ID")}
- query:
    call: googleapis.bigquery.v2.jobs.query
- private:
    call: http.get
    args:
      url: https://example.com
      auth: {type: OIDC}
    retries: 3
- odd:
    assign:
      - x: ${1 +}
    next: nowhere
