# What every change must pass (`.ci/run`), and the tests on Linux on ARM and on macOS.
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
    # The scripts install Debian's packages, and the test of the container image mounts file systems. Daemons that end need a reaper.
    container: { image: "rust:1.95-bookworm", options: --privileged --init }
    env: { PIP_BREAK_SYSTEM_PACKAGES: "1" }
    steps:
      - uses: actions/checkout@v4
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
      - run: .ci/run
      - run: .ci/traces target/debug/squall --all --seeds 1..1 --jobs 2 > target/traces
      - uses: actions/upload-artifact@v4
        with: { name: traces-x86-64, path: target/traces }

  # These runners get no other servers to compare with. `cargo test` ends with a list of what it has skipped.
  platforms:
    strategy:
      fail-fast: false
      matrix: { runner: [ubuntu-24.04-arm, macos-15] }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      - uses: actions/setup-node@v4
        with: { node-version: 20 }
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: pip install pytest redis
      - run: cargo test --locked --no-run
      - run: .ci/language-packages target/debug
      - run: .ci/traces target/debug/squall --all --seeds 1..1 --jobs 2 > target/traces
      - uses: actions/upload-artifact@v4
        with: { name: "traces-${{ matrix.runner }}", path: target/traces }
      - if: runner.os == 'Linux'
        run: cargo test --locked --no-fail-fast
      # The tests that start real processes, such as `interop` and `scenarios`, watch them through /proc and util-linux.
      - if: runner.os == 'macOS'
        run: >
          cargo test --locked --no-fail-fast --test backup --test cluster --test commands --test group --test node
          --test planner --test replication --test resp --test search --test sentinel --test sim --test site --test store
          --test suite --test skipped

  equal-traces:
    needs: [ci, platforms]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v4
      - name: A seed gives the same trace on every platform
        run: diff --from-file traces-x86-64/traces traces-*/traces
