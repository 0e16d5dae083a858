package gcsstore

import (
	"context"
	"errors"
	"net/http"
	"os"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const (
	credentialsVariable = "GOOGLE_APPLICATION_CREDENTIALS"
	defaultSource       = "Google's application default credentials"
	suppliedSource      = "the program"
	// scope leaves the limits to IAM. A narrower one would not allow impersonation.
	scope = "https://www.googleapis.com/auth/cloud-platform"
)

// fetchToken returns a new access token. Its errors never quote a file or a response, which may hold secrets.
type fetchToken func(context.Context) (*oauth2.Token, *s3wire.SourceError)

// defaultTokens looks the credentials up for each token, so a replaced key file needs no restart.
func defaultTokens(transport http.RoundTripper) fetchToken {
	return func(ctx context.Context) (*oauth2.Token, *s3wire.SourceError) {
		observed := &tokenTransport{next: transport}
		client := &http.Client{Transport: observed, Timeout: s3wire.SourceTimeout}
		found, err := google.FindDefaultCredentials(context.WithValue(ctx, oauth2.HTTPClient, client), scope)
		if err != nil {
			return nil, unusableCredentials()
		}
		token, err := found.TokenSource.Token()
		fromMetadataServer := found.JSON == nil
		switch {
		case err == nil && token.AccessToken != "":
			return token, nil
		case fromMetadataServer:
			failure := s3wire.Unreached("Google's metadata server", err)
			failure.Next = "check that this machine or pod has a service account"
			return nil, failure
		default:
			return nil, observed.failure()
		}
	}
}

func unusableCredentials() *s3wire.SourceError {
	failure := &s3wire.SourceError{
		Source: defaultSource, Kind: objstore.ErrDenied, Detail: "no usable ones were found",
		Next: "attach a service account, set " + credentialsVariable + ", or log in with gcloud auth application-default login",
	}
	if os.Getenv(credentialsVariable) != "" { // not printed, because it is often set to the key itself by mistake
		failure.Source, failure.Detail = credentialsVariable, "the file, or one that it names, is missing, unreadable or invalid"
		failure.Next = "set it to the path of a credentials file in JSON"
	}
	return failure
}

// tokenTransport records how the last request of one fetch ended. Package oauth2 turns most of
// that into text, which would not tell a revoked key from an outage.
type tokenTransport struct {
	next   http.RoundTripper
	sent   bool
	status int
	err    error
}

func (t *tokenTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(req)
	t.sent, t.status, t.err = true, 0, err
	if err == nil {
		t.status = resp.StatusCode
	}
	return resp, err
}

func (t *tokenTransport) failure() *s3wire.SourceError {
	const source = "Google's token service"
	if !t.sent {
		return unusableCredentials()
	}
	if t.status < http.StatusBadRequest {
		return s3wire.Unreached(source, t.err)
	}
	failure := s3wire.Refused(source, t.status, "")
	if errors.Is(failure.Kind, objstore.ErrDenied) {
		failure.Next = "check that the key or login is still valid, and this machine's clock"
	}
	return failure
}

func suppliedTokens(source objstore.CredentialSource) fetchToken {
	return func(ctx context.Context) (*oauth2.Token, *s3wire.SourceError) {
		got, err := source.Retrieve(ctx)
		if err != nil {
			return nil, s3wire.SuppliedFailure(err)
		}
		isAccessToken := got.SessionToken != "" && got.AccessKey == "" && got.SecretKey == ""
		if !isAccessToken {
			return nil, &s3wire.SourceError{
				Source: suppliedSource, Kind: objstore.ErrDenied, Detail: "they are not for Google Cloud Storage",
				Next: "return an OAuth 2.0 access token as the SessionToken, and no keys",
			}
		}
		return &oauth2.Token{AccessToken: got.SessionToken, Expiry: got.Expires}, nil
	}
}
