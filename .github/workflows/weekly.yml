# What takes too long for each change (`.ci/weekly`), every Sunday and on request.
name: weekly

on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  weekly:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    # The scripts install Debian's packages, and the test of the container image mounts file systems. Daemons that end need a reaper.
    container: { image: "rust:1.95-bookworm", options: --privileged --init }
    env: { PIP_BREAK_SYSTEM_PACKAGES: "1" }
    steps:
      - uses: actions/checkout@v4
        # `.ci/upgrades` builds the previous release, and `.ci/kubernetes` installs its chart.
        with: { fetch-depth: 0 }
      - uses: mamba-org/setup-micromamba@v2
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none }
      # Debian 12 has Node.js 18, and ioredis needs 20.
      - uses: actions/setup-node@v4
        with: { node-version: 20 }
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Allow user namespaces, for the tests of guests without root
        run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: apt-get update && apt-get install -y procps python3-pip python3-venv && rustup component add clippy rustfmt
      - run: .ci/weekly
