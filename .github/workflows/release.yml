# Makes the files of a release when a tag of the form vVERSION arrives, and attaches them to it.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  # These include the checks that CI runs only when their own files have changed.
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions: { contents: read }
    container: { image: "rust:1.95.0-bookworm", options: --privileged --init }
    env: { PIP_BREAK_SYSTEM_PACKAGES: "1" }
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/prepare
      - run: .ci/run --all

  macos:
    runs-on: macos-15
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install stable --profile minimal
      - run: packaging/install.sh target/programs
        # The wheel's tag promises this version. C code would otherwise be built for that of the runner.
        env: { MACOSX_DEPLOYMENT_TARGET: "11.0" }
      - run: .ci/language-packages target/programs
      - uses: actions/upload-artifact@v4
        with: { name: macos-programs, path: target/programs }

  files:
    needs: [checks, macos]
    # If the programs for macOS fail their test, the workflow fails, but the files for Linux are still released.
    if: ${{ !cancelled() && needs.checks.result == 'success' }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: The tag is the version
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Tools
        run: |
          rustup toolchain install stable --profile minimal --target x86_64-unknown-linux-musl,aarch64-unknown-linux-musl
          python3 -m venv ~/tools
          ~/tools/bin/pip install ziglang cargo-zigbuild
          echo ~/tools/bin >> "$GITHUB_PATH"
          cargo install --locked cargo-cyclonedx
          sudo apt-get update && sudo apt-get install -y buildah
      - name: Allow user namespaces, for the smoke test of a program in the simulator
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - if: needs.macos.result == 'success'
        uses: actions/download-artifact@v4
        with: { name: macos-programs, path: target/macos-programs }
      - run: packaging/release.sh
        env:
          MACOS_PROGRAMS: ${{ needs.macos.result == 'success' && 'target/macos-programs' || '' }}
      - run: gh release create "$GITHUB_REF_NAME" --generate-notes target/release-files/*
        env:
          GH_TOKEN: ${{ github.token }}
