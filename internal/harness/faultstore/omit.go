package faultstore

import (
	"context"
	"slices"

	"github.com/strandline/strandline/objstore"
)

// Omitting returns a driver whose listings succeed, but lack the keys that omits selects. It gets the
// listing's prefix, because a real store may show in a narrow listing what it omits from a wide one.
func Omitting(d objstore.Driver, omits func(prefix, key string) bool) objstore.Driver {
	return omitting{d, omits}
}

type omitting struct {
	objstore.Driver
	omits func(prefix, key string) bool
}

func (d omitting) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	page, err := d.Driver.List(ctx, prefix, startAfter, token, limit)
	page.Objects = slices.DeleteFunc(page.Objects, func(o objstore.Info) bool { return d.omits(prefix, o.Key) })
	return page, err
}
