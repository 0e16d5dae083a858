package strandline

import (
	"context"

	"github.com/strandline/strandline/objstore"
)

// Credentials sign the requests to a bucket: an AccessKey and a SecretKey, and for temporary ones a
// SessionToken and the time when it Expires.
type Credentials = objstore.Credentials

// CredentialsFunc returns the credentials for a store, which is a bucket's URL without its class. It is
// called by Open, shortly before its last result expires, and when the store reports that it has. It
// must be safe for concurrent use. The text of its error is never shown, but errors.Is finds it.
type CredentialsFunc func(ctx context.Context, store string) (Credentials, error)

// StaticCredentials uses the same keys for all buckets. The session token may be empty.
func StaticCredentials(accessKey, secretKey, sessionToken string) CredentialsFunc {
	return func(context.Context, string) (Credentials, error) {
		return Credentials{AccessKey: accessKey, SecretKey: secretKey, SessionToken: sessionToken}, nil
	}
}
