apiVersion: v2
name: holdfast
description: Runs an HAProxy fleet that survives configuration outages, or audits the checkpoints of a HAPTIC installation.
type: application
version: 0.3.0
appVersion: v0.3.0
kubeVersion: ">=1.30.0-0"
home: https://github.com/holdfast-project/holdfast
