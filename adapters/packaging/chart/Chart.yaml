apiVersion: v2
name: tenure
description: A distributed lock service
type: application
version: 0.6.0
appVersion: 0.6.0
# For ValidatingAdmissionPolicy.
kubeVersion: ">=1.30.0-0"
