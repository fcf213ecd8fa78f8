// Command kubectl is the kubectl of the lab. It is not a part of controlplane, because the tests start it thousands of
// times, and each start of controlplane initializes all packages of Kubernetes.
package main

import (
	"os"

	"k8s.io/component-base/cli"
	kubectl "k8s.io/kubectl/pkg/cmd"
)

func main() {
	os.Exit(cli.Run(kubectl.NewDefaultKubectlCommand()))
}
