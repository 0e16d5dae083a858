package node

import (
	"context"

	"github.com/strandline/strandline/objstore"
)

// Credentials returns the keys for the bucket at a URL. If it is nil, drivers use the environment.
type Credentials func(ctx context.Context, store string) (objstore.Credentials, error)

func (c Credentials) sourceFor(store string) objstore.CredentialSource {
	if c == nil {
		return nil
	}
	return &storeCredentials{credentials: c, store: store}
}

type storeCredentials struct {
	credentials Credentials
	store       string
}

func (s *storeCredentials) Retrieve(ctx context.Context) (objstore.Credentials, error) {
	return s.credentials(ctx, s.store)
}
