apiVersion: v2
name: squall
description: Squall behind one address, as one server, a group of three, or a cluster that forms and repairs itself
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.25.0-0"
