apiVersion: v2
name: quorate
description: A process server for agents and people
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
keywords: [process, workflow, agents, mcp]
