package overlay

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/strandline/strandline/objstore"
)

// Source is the part of objstore.Driver that only reads.
type Source interface {
	Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error)
	Head(ctx context.Context, key string) (objstore.Info, error)
	List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error)
	ListUploads(ctx context.Context, prefix string) ([]objstore.Upload, error)
	Settings(ctx context.Context) (objstore.Settings, error)
	Capabilities() objstore.Capabilities
	Name() string
}

// Options are the optional settings of an overlay.
type Options struct {
	// Clock dates the writes. The default is time.Now.
	Clock func() time.Time
	// Hidden selects the objects of the source that the overlay treats as absent.
	Hidden func(context.Context, objstore.Info) bool
}

// Driver is the overlay of one bucket.
type Driver struct {
	objstore.Defaults

	source Source
	spool  *Spool
	opt    Options

	mu      sync.Mutex
	objects map[string]*object // nil is a key that is absent, whatever the source has
	uploads map[string]*upload // by ID; nil is an upload that has ended
	deleted []objstore.Info
}

var _ objstore.Driver = (*Driver)(nil)

// object is never modified.
type object struct {
	info     objstore.Info
	content  content
	inSource bool // the source lists its key
}

// New returns an overlay without changes. The caller closes the source and the spool.
func New(source Source, spool *Spool, opt Options) *Driver {
	if opt.Clock == nil {
		opt.Clock = time.Now
	}
	if opt.Hidden == nil {
		opt.Hidden = func(context.Context, objstore.Info) bool { return false }
	}
	return &Driver{source: source, spool: spool, opt: opt, objects: map[string]*object{}, uploads: map[string]*upload{}}
}

// Capabilities are those of the source, except that listings are not ordered.
func (d *Driver) Capabilities() objstore.Capabilities {
	c := d.source.Capabilities()
	c.OrderedList, c.StartAfter = false, false
	return c
}

// Settings are those of the source.
func (d *Driver) Settings(ctx context.Context) (objstore.Settings, error) {
	return d.source.Settings(ctx)
}

// Name is that of the source.
func (d *Driver) Name() string { return d.source.Name() }

// Close implements objstore.Driver.
func (*Driver) Close() error { return nil }

func failure(op objstore.Op, key string, kind error) error {
	return &objstore.Error{Op: string(op), Key: key, Kind: kind}
}
