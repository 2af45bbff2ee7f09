//go:build !linux

package tenuretest

import "os/exec"

// endWithParent does nothing: it needs a feature of Linux.
func endWithParent(*exec.Cmd) {}
