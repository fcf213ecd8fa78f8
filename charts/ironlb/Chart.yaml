apiVersion: v2
name: ironlb
description: A bare-metal LoadBalancer for Kubernetes, a drop-in replacement for OpenELB
type: application
# Binary, image and chart have the same version. `make check` compares them.
version: 0.1.0
appVersion: "0.1.0"
kubeVersion: ">=1.23.0-0"
keywords: [loadbalancer, bare-metal, arp, layer2, bgp, openelb]
