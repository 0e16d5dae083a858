package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/export"
	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/objstore"
)

// exportOrigin is where an export reads: a server, or the catalog and bucket.
type exportOrigin struct {
	source export.Source
	exportsource.Prepared
	stores []*objstore.Store // unknown with a server
	// close adds its own failure to the command's result.
	close func(result error) error
}

// openExportOrigin also waits for the writers to upload their recent rows.
func (a *rowCommands) openExportOrigin(ctx context.Context, f *exportFlags) (*exportOrigin, error) {
	if f.server != "" {
		return a.connectExport(ctx, f)
	}
	t, err := a.openExportSource(ctx, f)
	if err != nil {
		return nil, err
	}
	source, err := exportsource.New(t.Node)
	if err != nil {
		return nil, closing(err, t)
	}
	origin := &exportOrigin{source: source, stores: t.Stores(), close: func(result error) error { return closing(result, t) }}
	origin.Deployment = t.Deployment
	if t.Indexed {
		return origin, nil
	}
	origin.Unpublished, err = source.AwaitUploads(ctx, func(owner string) bool { return a.flushWriter(ctx, t, &f.caller, owner) })
	if err != nil {
		return nil, closing(err, t)
	}
	return origin, nil
}

func (a *rowCommands) connectExport(ctx context.Context, f *exportFlags) (*exportOrigin, error) {
	c, err := a.newClient(f.server, &f.caller)
	if err != nil {
		return nil, err
	}
	// A relative --since may mean an earlier time to the destination, so the wait ignores it.
	o := f.options
	source, prepared, err := exportsource.Connect(ctx, c.Export, exportsource.Query{Prefix: o.Prefix, Topic: o.Topic, Until: o.Until})
	if err != nil {
		return nil, explainExportServer(err)
	}
	if len(prepared.LimitedTo) > 0 {
		fmt.Fprintf(a.err, "strandline: note: the token limits this export to the streams that start with %s\n", printable.List(prepared.LimitedTo))
	}
	return &exportOrigin{source: source, Prepared: prepared, close: explainExportServer}, nil
}

func explainExportServer(err error) error {
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == "no-such-route" {
		return fmt.Errorf("%s does not serve exports; use a writer or reader, or pass --catalog and --store instead of --server", p.Server)
	}
	if errors.Is(err, client.ErrCut) || errors.Is(err, client.ErrUnavailable) {
		return fmt.Errorf("%w; run the same command to continue", err)
	}
	return asked(err)
}
