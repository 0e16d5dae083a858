package objstore

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"time"
)

// Credentials sign the requests to a bucket. Packages fmt, slog and json print a placeholder for them.
type Credentials struct {
	AccessKey, SecretKey string
	// SessionToken is set for temporary credentials.
	SessionToken string
	// Expires is when they must have been replaced. The zero time is never.
	Expires time.Time
}

const redactedCredentials = "[credentials]"

// Format implements fmt.Formatter.
func (Credentials) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, redactedCredentials) }

// LogValue implements slog.LogValuer.
func (Credentials) LogValue() slog.Value { return slog.StringValue(redactedCredentials) }

// MarshalJSON keeps the keys out of a logged struct that contains them.
func (Credentials) MarshalJSON() ([]byte, error) { return json.Marshal(redactedCredentials) }

// CredentialSource supplies a driver's credentials instead of the environment.
type CredentialSource interface {
	// Retrieve is called when the driver opens, shortly before the last result expires, and when the
	// store reports that it has expired. One driver makes one call at a time.
	Retrieve(ctx context.Context) (Credentials, error)
}
