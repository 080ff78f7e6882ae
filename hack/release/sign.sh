#!/usr/bin/env bash
# Signs files, and images or charts in a registry, with cosign. It first checks that the key is usable.
#
#	hack/release/sign.sh [FILE | REPOSITORY@DIGEST]...
#
# COSIGN_KEY names the private key: a file, env://VARIABLE or a KMS URI. COSIGN_PASSWORD decrypts it.
# A file's signature is written to FILE.sigstore.json. Nothing is sent to the public transparency
# log, so signing does not disclose a private release.
#
# The project has no public key yet, so sign your releases with your own. These commands were tested with cosign 3.0:
#
#	cosign generate-key-pair --output-key-prefix ~/cosign
#	make release plugin VERSION=v0.3.0 REGISTRY=registry.example.com/holdfast COSIGN_KEY=$HOME/cosign.key
#	xargs cosign verify --key ~/cosign.pub --insecure-ignore-tlog <_output/release/images/digests.txt
#	cosign verify --key ~/cosign.pub --insecure-ignore-tlog registry.example.com/holdfast/charts/holdfast:0.3.0
#
# --insecure-ignore-tlog skips only that log, and cosign still checks the signature. Without the log, nobody can tell
# when a signature was made, so replace the key pair and sign again if the private key leaks. A tag can be moved after
# it was verified, so prefer to install from a verified file.
set -euo pipefail

: "${COSIGN_KEY:?set it to a private key of cosign}"
cosign public-key --key "$COSIGN_KEY" >/dev/null
readonly flags=(--yes --key "$COSIGN_KEY" --use-signing-config=false --tlog-upload=false)
for artifact; do
	echo "sign: $artifact"
	if [[ $artifact == *@sha256:* ]]; then
		cosign sign "${flags[@]}" "$artifact"
	else
		cosign sign-blob "${flags[@]}" --bundle "$artifact.sigstore.json" "$artifact" >/dev/null
	fi
done
