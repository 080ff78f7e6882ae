#!/usr/bin/env bash
# Signs files, and images or charts in a registry, with cosign. It first checks that the key is usable.
#
#	hack/release/sign.sh [FILE | REPOSITORY@DIGEST]...
#
# COSIGN_KEY names the private key: a file, env://VARIABLE or a KMS URI. COSIGN_PASSWORD decrypts it.
# A file's signature is written to FILE.sigstore.json. Nothing is sent to the public transparency
# log, so signing does not disclose a private release.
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
