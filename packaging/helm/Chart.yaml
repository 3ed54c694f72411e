apiVersion: v2
name: squall
description: A Squall cluster that forms and repairs itself, behind one address
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.25.0-0"
