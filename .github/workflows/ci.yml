# What every change must pass (`.ci/run`).
name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The scripts install Debian's packages, and the test of the container image mounts file systems.
    container: { image: "rust:1.95-bookworm", options: --privileged }
    env: { PIP_BREAK_SYSTEM_PACKAGES: "1" }
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none }
      - run: apt-get update && apt-get install -y python3-pip && rustup component add clippy rustfmt
      - run: .ci/run
