package node

import (
	"strings"

	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/objstore"
)

func schemeName(raw string) string {
	name, _, _ := strings.Cut(raw, "://")
	return strings.ToLower(name)
}

func isRegistered(raw string) bool {
	_, registered := objstore.LookupScheme(schemeName(raw))
	return registered
}

// IsRemoteStore reports whether a URL has the scheme of an object store that this program links.
func IsRemoteStore(raw string) bool {
	return strings.HasPrefix(raw, "s3://") || strings.HasPrefix(raw, "minio://") || isRegistered(raw)
}

// registeredScheme validates a URL whose driver is not built in, and returns its scheme.
func registeredScheme(raw string) (objstore.Scheme, error) {
	scheme, registered := objstore.LookupScheme(schemeName(raw))
	if !registered {
		return scheme, unknownScheme(raw)
	}
	if err := scheme.Check(raw); err != nil {
		return scheme, Usagef("%s: %w", advice.Store, err)
	}
	return scheme, nil
}

func unknownScheme(raw string) error {
	driver, optional := map[string]string{"azblob": "azurestore", "gs": "gcsstore"}[schemeName(raw)]
	if !optional {
		return Usagef("%s %q: the scheme must be azblob, gs, file, minio or s3", advice.Store, objstore.Shown(raw))
	}
	return Usagef(`%s %q: this program does not link the driver; add import _ "github.com/strandline/strandline/objstore/%s"`,
		advice.Store, objstore.Shown(raw), driver)
}
