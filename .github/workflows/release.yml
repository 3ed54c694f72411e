# Makes the files of a release when a tag of the form vVERSION arrives, and attaches them to it.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  files:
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
      - run: packaging/release.sh
      - run: gh release create "$GITHUB_REF_NAME" --generate-notes target/release-files/*
        env:
          GH_TOKEN: ${{ github.token }}
