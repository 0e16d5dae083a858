package node

import (
	"errors"
	"net/url"
	"os"
)

// ErrNoCatalog matches the errors of Open after which the buckets might still be read:
// the catalog was not named, or could not be opened.
var ErrNoCatalog = errors.New("no usable catalog")

// noCatalogError adds ErrNoCatalog to an error, and keeps its text.
type noCatalogError struct{ error }

func (e noCatalogError) Unwrap() error { return e.error }

func (noCatalogError) Is(target error) bool { return target == ErrNoCatalog }

// withoutCatalog marks an error with ErrNoCatalog, unless there is evidently no bucket either.
func (c *Config) withoutCatalog(err error) error {
	specs, _ := ParseClasses(c.Stores) // invalid stores count as none
	if len(specs) == 0 {
		return err
	}
	if u, _ := url.Parse(specs[0].URLs[0]); u != nil && u.Scheme == "file" {
		if _, statErr := os.Stat(u.Path); statErr != nil {
			return err
		}
	}
	return noCatalogError{err}
}
