apiVersion: v2
name: roomkeeper
description: A self-hosted cluster of realtime rooms
type: application
version: 0.8.0
appVersion: "0.8.0"
kubeVersion: ">=1.27.0-0"
