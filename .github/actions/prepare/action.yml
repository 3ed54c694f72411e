# Prepares the container `rust:1.100.1-bookworm` for `.ci/run` and `.ci/weekly`, which install the rest themselves.
name: prepare
description: Installs what the scripts in .ci expect to find

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
      with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none }
    # Debian 12 has only Node.js 18.
    - uses: actions/setup-node@v4
      with: { node-version: 26 }
    - name: Trust the checkout, which belongs to the runner's user
      shell: bash
      run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
    - name: Allow user namespaces, for the tests of guests without root
      shell: bash
      run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
    - shell: bash
      run: apt-get update && apt-get install -y libssl-dev pkg-config procps python3-pip python3-venv && rustup component add clippy rustfmt
