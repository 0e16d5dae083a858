apiVersion: v2
name: strandline
description: A shared log tier on object storage
type: application
version: 0.5.0
kubeVersion: ">=1.28.0-0"
home: https://github.com/strandline/strandline
