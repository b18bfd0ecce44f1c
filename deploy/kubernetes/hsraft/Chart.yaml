apiVersion: v2
name: hsraft
description: Control server for Tailscale clients that does not go down
type: application
version: 0.4.0
appVersion: "0.4.0"
kubeVersion: ">=1.26.0-0"
