package main

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

// cycles must also compile with the client of version 0.4.
func cycles(ctx context.Context, c *tenure.Client, r request) object {
	var finished, failed atomic.Int64
	var tasks sync.WaitGroup
	end := time.Now().Add(millis(r.For))
	for task := range r.Tasks {
		tasks.Add(1)
		go func() {
			defer tasks.Done()
			for time.Now().Before(end) {
				if cycle(ctx, c, r.Prefix+strconv.Itoa(task), r) == nil {
					finished.Add(1)
				} else {
					failed.Add(1)
				}
			}
		}()
	}
	tasks.Wait()
	return object{"finished": finished.Load(), "failed": failed.Load()}
}

func cycle(ctx context.Context, c *tenure.Client, name string, r request) error {
	bounded, cancel := context.WithTimeout(ctx, millis(*r.Timeout))
	defer cancel()
	lock, err := c.Lock(bounded, name, tenure.TTL(millis(r.TTL)), tenure.Wait(millis(*r.Wait)))
	if err != nil {
		return err
	}
	return lock.Release(ctx)
}

func millis(ms int64) time.Duration {
	return time.Duration(ms) * time.Millisecond
}
