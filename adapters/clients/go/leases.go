package tenure

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// leases are those of a client that have not ended. Their timers stand still
// while the machine is suspended, so one more timer wakes them every second.
type leases struct {
	mu        sync.Mutex
	set       map[*lease]bool
	isTicking bool
}

func (ls *leases) add(l *lease) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.set == nil {
		ls.set = map[*lease]bool{}
	}
	ls.set[l] = true
	if !ls.isTicking {
		ls.isTicking = true
		time.AfterFunc(time.Second, ls.tick)
	}
}

func (ls *leases) remove(l *lease) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.set, l)
}

func (ls *leases) all() []*lease {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return slices.Collect(maps.Keys(ls.set))
}

func (ls *leases) tick() {
	for _, l := range ls.all() {
		l.tick()
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.isTicking = len(ls.set) > 0; ls.isTicking {
		time.AfterFunc(time.Second, ls.tick)
	}
}
