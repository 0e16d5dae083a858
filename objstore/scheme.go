package objstore

import (
	"context"
	"sync"
)

// Scheme opens the URLs of a driver that a program links by importing its package.
//
// Such a URL is SCHEME://BUCKET/PREFIX?OPTIONS, and so is the driver's Name. The options "account"
// and "endpoint", if the Name has them, tell buckets of the same name apart.
type Scheme struct {
	// Check validates a URL and the files that it names. It makes no request.
	Check func(url string) error
	// Open verifies that the bucket exists; a missing one is ErrInvalid. If credentials is nil, the
	// driver uses the environment. Otherwise it uses them or fails.
	Open func(ctx context.Context, url string, credentials CredentialSource) (Driver, error)
	// Dial is Open without a request, for a bucket that is unreachable now.
	Dial func(ctx context.Context, url string, credentials CredentialSource) (Driver, error)
}

// schemes maps names to Scheme values.
var schemes sync.Map

// RegisterScheme makes the URLs of a scheme work wherever a store is named. A driver's package calls
// it during initialization. It panics if the name is already registered.
func RegisterScheme(name string, s Scheme) {
	if _, taken := schemes.LoadOrStore(name, s); taken {
		panic("objstore: the scheme " + name + " is registered twice")
	}
}

// LookupScheme returns a registered scheme. The built-in file, minio and s3 are not among them.
func LookupScheme(name string) (Scheme, bool) {
	found, _ := schemes.Load(name)
	s, ok := found.(Scheme)
	return s, ok
}
