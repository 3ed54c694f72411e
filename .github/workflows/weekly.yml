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
    container: { image: "rust:1.100.1-bookworm", options: --privileged --init }
    env: { PIP_BREAK_SYSTEM_PACKAGES: "1" }
    steps:
      - uses: actions/checkout@v4
        # `.ci/upgrades` builds the previous release, and `packaging/chart-tests/run` installs its chart.
        with: { fetch-depth: 0 }
      - uses: ./.github/actions/prepare
      - run: .ci/weekly
