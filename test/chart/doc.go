// Package chart tests the Helm chart. The tests of its templates need helm. The live tests run the commands of docs/kubernetes.md
// against Kubernetes' real control plane, with stand-ins for the kubelet, DNS and the service proxy; run.sh sets them up.
package chart
