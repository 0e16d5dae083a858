package serial

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
)

// Transact runs body in a transaction, and undoes its writes if it fails. op names it in errors.
type Transact func(ctx context.Context, op string, body func(Rows) error) error

// Config connects a Catalog to a driver.
type Config struct {
	Read, Write Transact
	// WindowRefs is for tests: if positive, it replaces catalog.DefaultWindowRefs and
	// catalog.DefaultPackWindowRefs.
	WindowRefs int
	// Guards is for the simulator's injected bugs. Nil means DefaultGuards.
	Guards *Guards
}

// Catalog implements part of catalog.Catalog, where its methods are documented.
type Catalog struct{ cfg Config }

// New returns a Catalog for a driver to embed.
func New(cfg Config) Catalog {
	if cfg.Guards == nil {
		cfg.Guards = DefaultGuards()
	}
	return Catalog{cfg}
}

// tx is what a body works with.
type tx struct {
	Rows
	guards *Guards
}

func read[T any](ctx context.Context, c *Catalog, op string, body func(tx) (T, error)) (T, error) {
	return run(ctx, c, c.cfg.Read, op, body)
}

func write[T any](ctx context.Context, c *Catalog, op string, body func(tx) (T, error)) (T, error) {
	return run(ctx, c, c.cfg.Write, op, body)
}

// run returns what the body returned, which after a conflict may be the stored row. The result of
// a body that succeeded is dropped if its transaction then fails.
func run[T any](ctx context.Context, c *Catalog, transact Transact, op string, body func(tx) (T, error)) (T, error) {
	var result struct {
		value T
		err   error
	}
	err := transact(ctx, op, func(rows Rows) error {
		result.value, result.err = body(tx{rows, c.cfg.Guards})
		return result.err
	})
	if err == nil || result.err != nil {
		return result.value, err
	}
	var zero T
	return zero, err
}

// update is write for a body without a result.
func (c *Catalog) update(ctx context.Context, op string, body func(tx) error) error {
	return c.cfg.Write(ctx, op, func(rows Rows) error { return body(tx{rows, c.cfg.Guards}) })
}

func (t tx) audit(kind, subject, detail string) error {
	return t.AddEvents([]catalog.AuditRow{{Kind: kind, Subject: subject, Detail: detail}})
}

// readGrace is how long a delete must wait for readers.
func (t tx) readGrace() (time.Duration, error) {
	s, err := t.Settings()
	return t.guards.ReadGrace(s.ReadGrace, t.Now(), catalog.DefaultReadGrace), err
}

// orphanGrace is how long a delete must wait for the job that announced the object.
func (t tx) orphanGrace() (time.Duration, error) {
	s, err := t.Settings()
	return s.OrphanGrace.Deleting(t.Now(), catalog.DefaultOrphanGrace), err
}
