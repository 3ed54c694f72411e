# A job to extend: it plays failover scenarios, and keeps a page that replays each failure. It needs the variables SQUALL_RELEASE
# (0.6.0), SQUALL_FILES (the address of the folder with that release's files) and SQUALL_SCENARIOS. Jobs of `parallel` share the seeds.
# SQUALL_EXEC adds a program, as `--exec` does. Programs need a privileged runner, and an image that has them.
.squall:
  image: buildpack-deps:stable-curl
  variables:
    SQUALL_SEEDS: 1..20
  before_script:
    - |
      name=squall-testbed-$SQUALL_RELEASE-$(uname -m)-linux
      folder=$(mktemp -d)
      for file in "$name.tar.gz" SHA256SUMS; do curl -fsSL --retry 3 -o "$folder/$file" "$SQUALL_FILES/$file"; done
      (cd "$folder" && grep -F " $name.tar.gz" SHA256SUMS | sha256sum -c - && tar -xzf "$name.tar.gz")
      export PATH="$folder/$name:$PATH"
  script:
    - >
      squall run $SQUALL_SCENARIOS --seeds "$SQUALL_SEEDS" --shard "$((${CI_NODE_INDEX:-1} - 1))/${CI_NODE_TOTAL:-1}"
      ${SQUALL_EXEC:+--exec "$SQUALL_EXEC"} --jobs "$(nproc)" --junit squall-results/junit.xml --artefacts squall-results
  artifacts:
    when: always
    paths: [squall-results]
    reports:
      junit: squall-results/junit.xml
