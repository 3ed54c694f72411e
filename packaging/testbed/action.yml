name: Squall testbed
description: Plays failover scenarios, and keeps a page that replays each failure
inputs:
  scenarios:
    description: Files or patterns, separated by spaces. Without any, `squall` is only put on the PATH
    default: ""
  seeds:
    description: The range of seeds
    default: 1..20
  shard:
    description: I/N, for one of several jobs that share the seeds
    default: 0/1
  version:
    description: The release, such as 0.1.0. By default that of the commit at which the action is used
    default: ""
  files:
    description: The address of the folder with the files of the release, for a mirror
    default: ""
  artifact:
    description: The name of the artifact with the results; each job needs its own
    default: squall-results
runs:
  using: composite
  steps:
    - name: Download
      shell: bash
      env:
        SQUALL_RELEASE: ${{ inputs.version }}
        SQUALL_FILES: ${{ inputs.files }}
      run: |
        # The runner has the whole repository at .../_actions/OWNER/NAME/REF. The `github` context names another action
        # where this one is nested, and a commit where it is pinned.
        SQUALL_RELEASE=${SQUALL_RELEASE:-$(sed -n 's/^version = "\(.*\)"$/\1/p' "$GITHUB_ACTION_PATH/../../Cargo.toml")}
        SQUALL_RELEASE=${SQUALL_RELEASE#v}
        REPOSITORY=$GITHUB_REPOSITORY
        if [[ $GITHUB_ACTION_PATH =~ /_actions/([^/]+/[^/]+)/ ]]; then REPOSITORY=${BASH_REMATCH[1]}; fi
        SQUALL_FILES=${SQUALL_FILES:-$GITHUB_SERVER_URL/$REPOSITORY/releases/download/v$SQUALL_RELEASE}
        name=squall-testbed-$SQUALL_RELEASE-$(uname -m)-linux
        folder=$(mktemp -d)
        for file in "$name.tar.gz" SHA256SUMS; do curl -fsSL --retry 3 -o "$folder/$file" "$SQUALL_FILES/$file"; done
        (cd "$folder" && grep -F " $name.tar.gz" SHA256SUMS | sha256sum -c - && tar -xzf "$name.tar.gz")
        echo "$folder/$name" >> "$GITHUB_PATH"
    - name: Run
      if: inputs.scenarios != ''
      shell: bash
      env:
        SCENARIOS: ${{ inputs.scenarios }}
        SEEDS: ${{ inputs.seeds }}
        SHARD: ${{ inputs.shard }}
      run: |
        mkdir -p squall-results
        trap 'head -n 500 squall-results/summary.txt | sed "s/^/    /" >> "$GITHUB_STEP_SUMMARY"' EXIT
        squall run $SCENARIOS --seeds "$SEEDS" --shard "$SHARD" --jobs "$(nproc)" \
          --junit squall-results/junit.xml --artefacts squall-results | tee squall-results/summary.txt
    - if: always() && inputs.scenarios != ''
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.artifact }}
        path: squall-results
