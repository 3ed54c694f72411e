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
    container: { image: "rust:1.100.1-bookworm", options: --privileged --init }
    env: { PIP_BREAK_SYSTEM_PACKAGES: "1" }
    steps:
      - uses: actions/checkout@v4
        # `.ci/occasional` looks at the history.
        with: { fetch-depth: 0 }
      - uses: ./.github/actions/prepare
      - uses: actions/cache@v4
        with:
          path: |
            /usr/local/cargo/registry
            target/debug
          key: libraries-x86-64-${{ hashFiles('.cargo/config.toml', 'Cargo.lock', 'Cargo.toml', '.github/workflows/ci.yml') }}
          restore-keys: libraries-x86-64-
      - run: .ci/run
        env:
          # This is empty for a push, so that the last commits count. Their own runs may have been cancelled, or have failed.
          SQUALL_BASE: ${{ github.event.pull_request.base.sha }}
      - run: .ci/traces target/debug/squall --all --seeds 1..1 --jobs 2 > target/traces
      - uses: actions/upload-artifact@v4
        with: { name: traces-x86-64, path: target/traces }
      # The files of a checkout are newer than any cached build, so cargo compiles the project's own crates again anyway.
      - name: Keep only the libraries for the cache
        run: cargo clean --workspace

  # These runners get no other servers to compare with. So the tests that need one stay ignored, as do the slow ones.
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
        with: { node-version: 26 }
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            target/debug
          key: libraries-${{ matrix.runner }}-${{ hashFiles('.cargo/config.toml', 'Cargo.lock', 'Cargo.toml', '.github/workflows/ci.yml') }}
          restore-keys: libraries-${{ matrix.runner }}-
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install -y libssl-dev pkg-config
      - if: runner.os == 'macOS'
        run: brew install openssl@3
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
          --test suite
      # The ignored tests of these programs are slow, but need no other software.
      - run: >
          cargo test --locked --no-fail-fast --test backup --test cluster --test group --test node --test planner --test site
          -- --ignored
      - name: Keep only the libraries for the cache
        run: cargo clean --workspace

  equal-traces:
    needs: [ci, platforms]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v4
      - name: A seed gives the same trace on every platform
        run: diff --from-file traces-x86-64/traces traces-*/traces
