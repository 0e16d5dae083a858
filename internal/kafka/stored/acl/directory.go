package acl

import (
	"sync"
	"sync/atomic"
)

// Snapshot is the users and ACLs at one moment. It is immutable.
type Snapshot struct {
	Rules       *Rules
	Credentials map[CredentialID]Credential
	// DecoyKey is a secret that all writers share and that never changes. It derives the salts of
	// unknown users. It is empty until the first user or ACL is stored.
	DecoyKey []byte
}

// Directory holds the snapshot that a process enforces. The zero value has none, and so admits nobody.
// It is safe for concurrent use.
type Directory struct {
	current atomic.Pointer[Snapshot]

	mu      sync.Mutex
	changed chan struct{}
}

// Current returns nil while the users and ACLs are unknown. Clients should then retry.
func (d *Directory) Current() *Snapshot { return d.current.Load() }

// Changed returns a channel that is closed by the next Set. Call it before Current.
func (d *Directory) Changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed == nil {
		d.changed = make(chan struct{})
	}
	return d.changed
}

// Set replaces the snapshot, or withdraws it if s is nil.
func (d *Directory) Set(s *Snapshot) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.current.Store(s)
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}
