package settings

import (
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func TestAClosedFolderIsAnErrorUnlessItIsTheHome(t *testing.T) {
	if os.Getuid() == 0 { // whom no permission stops
		const nobody = 65534
		runtime.LockOSThread() // so the change ends with the test
		Expect(t, syscall.Setfsuid(nobody), nil)
	}
	m := newMachine(t)
	m.write(m.login, `zone = "login"`)
	m.write(machineFile, `zone = "prod"`)
	whileClosed := func(folder string, check func()) {
		Expect(t, os.Chmod(folder, 0), nil)
		defer os.Chmod(folder, 0o700)
		check()
	}
	whileClosed(filepath.Dir(m.login), func() { m.fails(urls("a"), m.login) })
	Expect(t, os.Remove(m.login), nil)
	whileClosed(filepath.Dir(machineFile), func() { m.fails(urls("a"), machineFile) })
	t.Setenv("HOME", filepath.Dir(m.login))
	whileClosed(filepath.Dir(m.login), func() {
		Mentions(t, m.gives(urls("a"), "a:7600", "", "prod", true).Warnings, filepath.Dir(m.login), "TENURE_ZONE")
	})
}
