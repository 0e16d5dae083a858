package node

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
	"github.com/strandline/strandline/objstore/miniostore"
	"github.com/strandline/strandline/objstore/s3store"
	"github.com/strandline/strandline/segment"
)

// StoreURLs is what --store takes, for help texts and errors.
const StoreURLs = "file:///dir, minio://host:port/bucket/prefix?tls= or s3://bucket/prefix?region=&endpoint=&path-style= (minio and s3 also" +
	" accept profile=NAME, ca=FILE, sse=AES256 or aws:kms, sse-kms-key-id=KEY, ordered-list=false, parts=equal, range-copy=false and concurrency=N);" +
	" azblob://container/prefix?account= for Azure, or gs://bucket/prefix for Google Cloud"

// ClassSpec is one --store: a class and its buckets.
type ClassSpec struct {
	Class string
	URLs  []string
}

// ParseStores reads every --store before anything is opened.
func ParseStores(flags []string) ([]ClassSpec, error) {
	specs, err := ParseClasses(flags)
	if err == nil && !slices.ContainsFunc(specs, func(s ClassSpec) bool { return s.Class == string(segment.ClassStandard) }) {
		err = Usagef("%s: the class standard is missing; use %s standard=URL", advice.Store, advice.Store)
	}
	return specs, err
}

// ParseClasses reads them for whoever does not need the standard class.
func ParseClasses(flags []string) ([]ClassSpec, error) {
	var specs []ClassSpec
	seen := map[string]bool{}
	for _, flag := range flags {
		class, urls, ok := strings.Cut(flag, "=")
		if !ok || class == "" || strings.Contains(class, ":") {
			return nil, Usagef("%s %q: use CLASS=URL, for example standard=file:///data/bucket", advice.Store, objstore.Shown(flag))
		}
		if seen[class] {
			return nil, Usagef("%s: class %q is given twice; list the buckets of a class with commas", advice.Store, class)
		}
		seen[class] = true
		specs = append(specs, ClassSpec{class, strings.Split(urls, ",")})
	}
	return specs, nil
}

// OpenBuckets adds buckets to n.Classes without comparing them with a catalog.
func (n *Node) OpenBuckets(ctx context.Context, specs []ClassSpec, m Mode) error {
	if n.Classes == nil {
		n.Classes = objstore.Classes{}
	}
	for _, spec := range specs {
		open := func(ctx context.Context, i int) (objstore.Driver, error) {
			return n.Credentials.OpenDriver(ctx, spec.URLs[i], m)
		}
		if err := openClass(ctx, n, spec, open); err != nil {
			return err
		}
	}
	return nil
}

func openClass(ctx context.Context, n *Node, spec ClassSpec, open func(ctx context.Context, i int) (objstore.Driver, error)) error {
	for i := range spec.URLs {
		driver, err := open(ctx, i)
		if err != nil {
			return err
		}
		store, err := objstore.New(driver, storeConfig(driver))
		if err != nil {
			return errors.Join(err, driver.Close())
		}
		if a, is := driver.(*away); is {
			err := a.onceMet(ctx, func(_ context.Context, _ objstore.Driver, can objstore.Capabilities) error {
				store.Narrow(can)
				return nil
			})
			if err != nil {
				return errors.Join(err, store.Close())
			}
		}
		n.OnClose(store.Close)
		// A copy in the bucket itself is none, and nothing would ever say so.
		if slices.ContainsFunc(n.Classes[spec.Class], func(s *objstore.Store) bool { return s.Name() == store.Name() }) {
			return Usagef("%s %s: %s is given twice; each replica needs a different bucket", advice.Store, spec.Class, store.Name())
		}
		n.Classes[spec.Class] = append(n.Classes[spec.Class], store)
	}
	return nil
}

// storeConfig: one that is known to be away is not asked again and again.
func storeConfig(d objstore.Driver) objstore.Config {
	cfg := memlimit.Current().Store()
	switch a, is := d.(*away); {
	case is && a.primary:
		cfg.Sleep = a.pauseToRetry
	case is:
		cfg.Attempts = 1
	}
	return cfg
}

// OpenDriver opens the bucket at a URL; see StoreURLs.
func OpenDriver(ctx context.Context, raw string, m Mode) (objstore.Driver, error) {
	return Credentials(nil).OpenDriver(ctx, raw, m)
}

// OpenDriver opens the bucket at a URL with these credentials.
func (c Credentials) OpenDriver(ctx context.Context, raw string, m Mode) (objstore.Driver, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, Usagef("%s: %q is not a URL", advice.Store, objstore.Shown(raw))
	}
	switch u.Scheme {
	case "file":
		if !namesOnlyAPath(u) {
			return nil, Usagef("%s %q: use file:///absolute/dir, without ? or #", advice.Store, objstore.Shown(raw))
		}
		return fsstore.Open(u.Path, fsstore.Options{Create: m == ModeCreate, NoRepair: m == ModeIndex})
	case "minio":
		cfg, err := miniostore.ParseURL(raw)
		if err != nil {
			return nil, Usagef("%s: %w", advice.Store, err)
		}
		cfg.Credentials = c.sourceFor(raw)
		return miniostore.Open(ctx, cfg)
	case "s3":
		cfg, err := s3store.ParseURL(raw)
		if err != nil {
			return nil, Usagef("%s: %w", advice.Store, err)
		}
		cfg.Credentials = c.sourceFor(raw)
		return s3store.Open(ctx, cfg)
	default:
		scheme, err := registeredScheme(raw)
		if err != nil {
			return nil, err
		}
		return scheme.Open(ctx, raw, c.sourceFor(raw))
	}
}

// namesOnlyAPath reports whether a file or sqlite URL has no part that would be ignored, such as ?mode=ro.
func namesOnlyAPath(u *url.URL) bool {
	return u.Host == "" && u.Path != "" && u.RawQuery == "" && u.Fragment == ""
}
