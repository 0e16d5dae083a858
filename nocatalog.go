package strandline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
)

// ErrOutdated means that an auditor or a prune deleted an object after Open indexed it. No row is lost:
// open the DB again, and continue with ReadOptions.After. Such an error is also client.ErrUnavailable,
// which is all that DB.Client reports.
var ErrOutdated = bucketindex.ErrOutdated

type outdatedError struct{ error }

func (e outdatedError) Unwrap() []error { return []error{e.error, ErrOutdated} }

// explainOutdated adds the position at which a read can continue.
func (r *reading) explainOutdated(err error) error {
	if !errors.Is(err, ErrOutdated) {
		return err
	}
	if r.rest == nil || r.rest.From.Seq == 0 {
		return fmt.Errorf("%w; open the DB again, and repeat the read", err)
	}
	return fmt.Errorf("%w; open the DB again, and read from %s", err, r.rest.From)
}

// AsOf returns the moment of a DB that was opened with Options.NoCatalog or Options.Backup, and otherwise
// the zero time. Reads include the rows and deletes acknowledged before then, except unpublished local rows.
func (db *DB) AsOf() time.Time {
	if db.index == nil {
		return time.Time{}
	}
	return db.index.asOf
}

func (o Options) indexed() bool { return o.NoCatalog || o.Backup != "" }

func (o Options) checkIndexOptions() error {
	namesBuckets := o.Dir != "" || len(o.Stores) > 0
	switch {
	case o.Backup == "" && !o.At.IsZero():
		return errors.New("set Options.Backup to use Options.At")
	case !o.indexed() && o.Prefix != "":
		return errors.New("set Options.NoCatalog or Options.Backup to use Options.Prefix")
	case o.indexed() && !o.ReadOnly:
		return errors.New("set Options.ReadOnly to use Options.NoCatalog or Options.Backup")
	case o.Backup != "" && namesBuckets:
		return errors.New("omit Options.Dir and Options.Stores to read Options.Backup")
	case o.NoCatalog && o.Backup == "" && !namesBuckets:
		return errors.New("set Options.Stores or Options.Dir to use Options.NoCatalog")
	}
	return nil
}

func (db *DB) openNode(ctx context.Context, o *Options, cfg node.Config, mode node.Mode) (*node.Node, error) {
	if o.indexed() {
		return db.openIndex(ctx, o, cfg)
	}
	n, err := node.Open(ctx, cfg, mode)
	if o.ReadOnly && errors.Is(err, node.ErrNoCatalog) {
		return nil, advice.Errorf("%w; to read the bucket alone, set Options.NoCatalog", err)
	}
	return n, err
}

func (db *DB) openIndex(ctx context.Context, o *Options, cfg node.Config) (*node.Node, error) {
	opts := bucketindex.Options{IncludeUnsearched: o.IncludeUnsearched, Logger: o.Logger, Progress: logProgress(o.Logger)}
	if o.Prefix != "" {
		opts.Filter.Prefixes = []string{o.Prefix}
	}
	x, err := bucketindex.Open(ctx, bucketindex.Location{Config: cfg, Backup: o.Backup, Choice: backup.Choice{At: o.At}}, opts)
	if err != nil {
		return nil, err
	}
	db.index = &fixedIndex{asOf: x.CompleteAsOf, prefix: o.Prefix}
	return x.Node, nil
}

func logProgress(log *slog.Logger) func(step string, done, total int) {
	var logged time.Time
	return func(step string, done, total int) {
		if time.Since(logged) >= 5*time.Second || step == bucketindex.StepRestart {
			logged = time.Now()
			log.Info("indexing", "step", step, "done", done, "total", total)
		}
	}
}

// fixedIndex refuses the reads that a temporary catalog cannot answer. A nil one refuses none.
type fixedIndex struct {
	asOf   time.Time
	prefix string
}

// patience is that of DB.Client. 0 is the default.
func (x *fixedIndex) patience() time.Duration {
	if x == nil {
		return 0
	}
	return bucketindex.ClientPatience
}

// checkRead takes a stream or a prefix.
func (x *fixedIndex) checkRead(name string, wantsNewRows bool) error {
	switch {
	case x == nil:
		return nil
	case wantsNewRows:
		return fmt.Errorf("%w: without the catalog, the DB shows a fixed moment; omit Follow and Owner, or open it with Options.Catalog", client.ErrConfig)
	case !strings.HasPrefix(name, x.prefix):
		return fmt.Errorf("%w: the DB has only the streams that start with %q; read those, or change Options.Prefix", client.ErrConfig, x.prefix)
	}
	return nil
}

// checkRequest applies checkRead to DB.Client, and refuses cursors.
func (x *fixedIndex) checkRequest(r *http.Request) error {
	if x == nil {
		return nil
	}
	collection, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), "/v1/"), "/")
	member, rest, _ := strings.Cut(rest, "/")
	action, _, _ := strings.Cut(rest, "/")
	query := r.URL.Query()
	follows := query.Get("follow") == "true"
	switch {
	case collection == "cursors", collection == "prefix-cursors", action == "cursors", action == "consumers":
		return fmt.Errorf("%w: cursors need Options.Catalog; without it, resume with ReadOptions.After", client.ErrConfig)
	case collection == "streams" && member != "":
		stream, err := url.PathUnescape(member)
		return cmp.Or(err, x.checkRead(stream, follows))
	case collection == "streams", collection == "rows", collection == "usage", action == "rows":
		return x.checkRead(query.Get("prefix"), follows)
	}
	return nil
}
