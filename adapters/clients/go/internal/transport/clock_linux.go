package transport

import (
	"syscall"
	"time"
	"unsafe"
)

// uptime reads a clock that never steps back, and counts while the machine is
// suspended. Go's monotonic clock and its timers stand still then.
func uptime() time.Duration {
	const clockBoottime = 7
	var t syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&t)), 0)
	if errno != 0 {
		panic("tenure: reading CLOCK_BOOTTIME: " + errno.Error())
	}
	return time.Duration(t.Nano())
}
