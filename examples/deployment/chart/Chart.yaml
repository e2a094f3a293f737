apiVersion: v2
name: concordat
description: Three coordinators of Concordat, for transactions over many databases and services
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.31.0-0"
