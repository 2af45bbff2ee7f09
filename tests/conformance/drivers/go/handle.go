package main

import (
	"context"
	"errors"
	"log"
	"syscall"
	"time"
	"unsafe"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

const step = 20 * time.Millisecond

// A handle is a lock, which may be that of an item or of a leader.
type handle struct {
	lock *tenure.Lock
	item *tenure.Item
	lead *tenure.Leadership
}

// work goes on in steps until the lock's context ends.
func (h *handle) work(id int) {
	// Unlike the lock's own, a derived context does not read the clock when asked.
	ctx, cancel := context.WithCancel(h.lock.Context())
	defer cancel()
	var untold, trusted float64
	for {
		at := monotonic()
		select {
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), tenure.ErrLost) {
				say(object{"event": "lost", "handle": id, "untold": untold, "trusted": trusted})
			}
			return
		case <-time.After(step):
		}
		untold = at
		if h.lock.Err() == nil {
			trusted = at
		}
	}
}

// monotonic reads CLOCK_MONOTONIC, whose value package time does not show.
func monotonic() float64 {
	const clockMonotonic = 1
	var t syscall.Timespec
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&t)), 0); errno != 0 {
		log.Fatal(errno)
	}
	return float64(t.Nano()) / 1e9
}
