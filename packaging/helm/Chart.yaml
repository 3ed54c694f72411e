apiVersion: v2
name: squall
description: A Squall cluster that forms and repairs itself, behind one address
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.25.0-0"
