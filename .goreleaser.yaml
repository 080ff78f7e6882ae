# Builds the kubectl plugin and creates the GitHub release. Use it through "make plugin" and
# "make publish". hack/release/release.sh builds the images, the chart and the install files.
version: 2
project_name: kubectl-retained
dist: _output/plugin

builds:
- main: ./cmd/kubectl-retained
  targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64]
  env: [CGO_ENABLED=0]
  # Omit local paths and build IDs, so that the build is reproducible.
  flags: [-trimpath, -buildvcs=false]
  mod_timestamp: '1577836800'
  ldflags: ['-s -w -buildid= -X k8s.io/component-base/version.gitVersion=v{{ .Version }}']

archives:
- name_template: '{{ .ProjectName }}-v{{ .Version }}-{{ .Os }}-{{ .Arch }}'
  # Fixed owners, modes and times make the archives reproducible.
  builds_info: {owner: root, group: root, mode: 0755}
  files:
  - src: LICENSE
    info: &text {owner: root, group: root, mode: 0644, mtime: '2020-01-01T00:00:00Z'}
  - src: bin/man/*.1
    dst: man
    strip_parent: true
    info: *text

checksum:
  name_template: checksums.txt
  extra_files:
  - glob: _output/release/holdfast-*.tgz
  - glob: _output/release/install-*.yaml

# checksums.txt is signed too. "make plugin" skips this step unless COSIGN_KEY is set.
signs:
- cmd: hack/release/sign.sh
  args: ['${artifact}']
  signature: '${artifact}.sigstore.json'
  artifacts: all

krews:
- name: retained
  homepage: https://github.com/holdfast-project/holdfast
  url_template: https://github.com/holdfast-project/holdfast/releases/download/v{{ .Version }}/{{ .ArtifactName }}
  short_description: Inspect and verify HAProxy fleet checkpoints
  description: |
    Inspects and verifies the checkpoints (retained configurations) of an HAProxy fleet,
    and shows whether replacement pods would start while no new configuration can be
    rendered. Works with a live cluster, even while Holdfast's aggregated API is
    down, and with files written by kubectl or a backup tool. Only pause, rollback
    and resume modify the cluster.
  caveats: |
    Most commands need permission to list the haproxy-haptic.org resources and Leases,
    and to get the Secrets that hold certificates. "kubectl retained status" only needs
    the retained-viewer role.
  # The manifest is attached to the release instead of being committed to a Krew index.
  skip_upload: true

snapshot:
  # GoReleaser ignores the tag in a clone without a remote.
  version_template: '{{ trimprefix .Env.GORELEASER_CURRENT_TAG "v" }}'

# The release notes come from CHANGELOG.md.
changelog:
  disable: true

release:
  draft: true
  replace_existing_draft: true
  prerelease: auto
  extra_files:
  - glob: _output/plugin/krew/retained.yaml
  - glob: _output/release/holdfast-*.tgz
  - glob: _output/release/install-*.yaml
  - glob: _output/release/*.sigstore.json
  - glob: _output/release/images/digests.txt
  - glob: _output/release/images/base.txt
  - glob: _output/release/images/sbom/*.cdx.json
