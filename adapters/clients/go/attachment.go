package tenure

import (
	"context"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// ReleaseOnExit frees the lock as soon as this process ends, even by SIGKILL, and
// not only after its ttl. Do not use it if a subprocess may go on with the work.
// [Client.Close] leaves the lock to its ttl, so call that before another process
// uses [Client.Adopt].
//
// It costs one direct connection to a server. Behind a proxy or NAT, or with older
// servers, the lock is a plain lease, and the client warns once. See [Lock.Attached].
func ReleaseOnExit() Option {
	return func(t *terms) { t.releasesOnExit = true }
}

// Attached reports whether a server would free the lock if the process ended at
// this moment. See [ReleaseOnExit].
func (l *Lock) Attached() bool {
	return l.attachment != nil && l.attachment.IsOpen() && l.Err() == nil
}

// attach waits briefly for the first attempt. The context governs only that wait.
func (l *lease) attach(ctx context.Context) *transport.Attachment {
	attachment, tried := l.client.transport.Attach(l.ctx, lockPath(l.name, ":attach"), l.token, l.atLeast)
	wait := transport.FirstTimeout
	if !l.renews { // the wait takes its time from the work
		wait = min(wait, l.timeLeft()/6)
	}
	select {
	case <-tried:
	case <-ctx.Done():
	case <-time.After(wait):
	}
	return attachment
}
