package latency

import (
	"sync"
	"time"
)

// Shortage is what a database lacks when it refuses or holds back requests.
type Shortage string

// The shortages.
const (
	NoDisk        Shortage = "disk"
	NoStandby     Shortage = "standby"
	NoConnections Shortage = "connections"
)

// memory is how long one occurrence is reported. Writes check a missing standby several times a
// second. A full server may still accept most requests, and the others are retried with a backoff.
func (s Shortage) memory() time.Duration {
	if s == NoStandby {
		return 2 * time.Second
	}
	return 20 * time.Second
}

// respondsWithin exceeds any round trip over which a process can still work.
const respondsWithin = 5 * time.Second

// Database is what a process's connections have seen of their server. It can be read while the
// catalog is still being opened. The zero value is ready, and it is safe for concurrent use.
type Database struct {
	Meters
	mu     sync.Mutex
	lacked map[Shortage]time.Time
}

// Note records an occurrence of a shortage.
func (d *Database) Note(s Shortage) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lacked == nil {
		d.lacked = map[Shortage]time.Time{}
	}
	d.lacked[s] = time.Now()
}

// Shortage returns the gravest recent shortage, or "".
func (d *Database) Shortage() Shortage {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range []Shortage{NoDisk, NoStandby, NoConnections} {
		if time.Since(d.lacked[s]) < s.memory() {
			return s
		}
	}
	return ""
}

// Responds tells a slow server from an unreachable one, provided that requests were just sent.
func (d *Database) Responds() bool {
	d.Reads.mu.Lock()
	defer d.Reads.mu.Unlock()
	return time.Since(d.Reads.respondedAt) < respondsWithin
}
