name: Squall testbed
description: Injects faults into your tests or plays failover scenarios, and keeps a page about what it finds. It needs a Linux runner
inputs:
  test:
    description: The command of your test suite, such as `pytest` or `npx jest`, for `squall test`
    default: ""
  test-options:
    description: Further options of `squall test`, as for a shell, such as `--for 10m`
    default: ""
  scenarios:
    description: Files or patterns, separated by spaces. Without any, and without `test`, `squall` is only put on the PATH
    default: ""
  exec:
    description: A command that runs in each scenario, as with `--exec`
    default: ""
  seeds:
    description: The range of seeds
    default: 1..20
  shard:
    description: I/N, for one of several jobs that share the seeds
    default: 0/1
  version:
    description: The release, such as 0.6.0. By default that of the commit at which the action is used
    default: ""
  files:
    description: The address of the folder with the files of the release, for a mirror
    default: ""
  artifact:
    description: The name of the artifact with the results; each job needs its own. If it is empty, nothing is uploaded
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
        if [ "$(uname -s)" != Linux ]; then
          echo "::error::This action needs a Linux runner. On macOS, install Squall's wheel or npm package instead."
          exit 1
        fi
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
    # Programs and real servers run in user namespaces, which Ubuntu 24.04 restricts. A self-hosted runner outlives the job,
    # so its settings are left to its owner.
    - name: Allow user namespaces
      if: runner.environment == 'github-hosted'
      shell: bash
      run: |
        setting=kernel.apparmor_restrict_unprivileged_userns
        if [ "$(id -u)" != 0 ] && [ "$(sysctl -n "$setting" 2> /dev/null)" = 1 ]; then
          sudo -n sysctl "$setting=0" || echo "::warning::Scenarios with programs need $setting=0"
        fi
    - name: Run
      if: inputs.scenarios != ''
      shell: bash
      env:
        SCENARIOS: ${{ inputs.scenarios }}
        EXEC: ${{ inputs.exec }}
        SEEDS: ${{ inputs.seeds }}
        SHARD: ${{ inputs.shard }}
      run: |
        # Programs see the workspace. A file that grows there would keep their runs from replaying.
        out=$(mktemp -d)
        finish() {
          head -n 500 "$out/summary.txt" | sed "s/^/    /" >> "$GITHUB_STEP_SUMMARY"
          mkdir -p squall-results
          mv "$out"/* squall-results
        }
        trap finish EXIT
        squall run $SCENARIOS ${EXEC:+--exec "$EXEC"} --seeds "$SEEDS" --shard "$SHARD" --jobs "$(nproc)" \
          --junit "$out/junit.xml" --artefacts squall-results 2>&1 | tee "$out/summary.txt"
    - name: Test
      if: inputs.test != ''
      shell: bash
      env:
        SQUALL_TEST: ${{ inputs.test }}
        SQUALL_TEST_OPTIONS: ${{ inputs.test-options }}
      run: |
        out=$(mktemp -d)
        finish() {
          head -n 500 "$out/test-summary.txt" | sed "s/^/    /" >> "$GITHUB_STEP_SUMMARY"
          mkdir -p squall-results
          mv "$out"/* squall-results
        }
        trap finish EXIT
        eval "options=($SQUALL_TEST_OPTIONS)"
        [[ " ${options[*]}" == *" --jobs"* ]] || options+=(--jobs "$(nproc)")
        squall test "${options[@]}" --junit "$out/test-junit.xml" --report "$out/test-report.html" -- "$SQUALL_TEST" \
          | tee "$out/test-summary.txt"
    # GitHub Enterprise Server does not support this version of the action, so its users leave `artifact` empty.
    - if: always() && inputs.artifact != '' && (inputs.scenarios != '' || inputs.test != '')
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.artifact }}
        path: squall-results
