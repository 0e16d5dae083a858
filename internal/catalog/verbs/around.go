package verbs

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/stall"
)

// Verb is one call of a catalog.
type Verb struct {
	Name    string
	Mutates bool
	// About is what it was called with, but for owners, nonces and upload ids, which differ
	// between two runs of one scenario.
	About []any
	// Result points to the result of a verb that has exactly one. It is valid once the call is made.
	Result any
}

// Func makes a call by do, at most once, or does not.
type Func func(ctx context.Context, v Verb, do func(ctx context.Context) error) error

// Around is c with f around every verb. It is as safe for concurrent use as c and f are.
func Around(c catalog.Catalog, f Func) catalog.Catalog {
	return &around{catalog: c, call: func(ctx context.Context, v Verb, do func(context.Context) error) error {
		err := f(ctx, v, do)
		if err == nil && v.Name != "LeaseDuty" { // a job that hangs still renews its lease
			stall.Progress(ctx)
		}
		return err
	}}
}

type around struct {
	catalog catalog.Catalog
	call    Func
}

// Close closes the catalog behind.
func (x *around) Close() error { return x.catalog.Close() }

// one is a verb with a result beside its error.
func one[A any](ctx context.Context, x *around, v Verb, do func(context.Context) (A, error)) (A, error) {
	var a A
	v.Result = &a
	err := x.call(ctx, v, func(ctx context.Context) (err error) {
		a, err = do(ctx)
		return err
	})
	if err != nil {
		var none A
		return none, err
	}
	return a, nil
}

// two is a verb with two.
func two[A, B any](ctx context.Context, x *around, v Verb, do func(context.Context) (A, B, error)) (A, B, error) {
	var a A
	var b B
	err := x.call(ctx, v, func(ctx context.Context) (err error) {
		a, b, err = do(ctx)
		return err
	})
	if err != nil {
		var noA A
		var noB B
		return noA, noB, err
	}
	return a, b, nil
}

// The accessors make no request, so they are no verbs.

func (x *around) Server() catalog.Server   { return x.catalog.Server() }
func (x *around) Journal() catalog.Journal { return x.catalog.Journal() }
func (x *around) Monitor() catalog.Monitor { return x.catalog.Monitor() }
func (x *around) Pool() catalog.Pool       { return x.catalog.Pool() }
func (x *around) Newer() error             { return x.catalog.Newer() }

func (x *around) HasStateTable() bool { return x.catalog.HasStateTable() }
