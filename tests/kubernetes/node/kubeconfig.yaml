# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
users: [{name: test, user: {token: test}}]
clusters: [{name: test, cluster: {server: "https://10.88.0.1:6443", certificate-authority: /run/node/certs/apiserver.crt}}]
