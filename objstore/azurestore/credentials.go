package azurestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/service"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const (
	envAccount   = "AZURE_STORAGE_ACCOUNT"
	envKey       = "AZURE_STORAGE_KEY"
	envSAS       = "AZURE_STORAGE_SAS_TOKEN"
	envTokenFile = "AZURE_FEDERATED_TOKEN_FILE"

	credentialAdvice = "set " + envKey + " or " + envSAS + ", or use a workload identity (" + envTokenFile + ")"
)

// secretsOf prefers variables that end in the account's name, so that one process can use several accounts.
func secretsOf(account string) (key, token string) {
	suffix := "_" + strings.ToUpper(account)
	key, token = os.Getenv(envKey+suffix), os.Getenv(envSAS+suffix)
	isDefaultAccount := cmp.Or(os.Getenv(envAccount), account) == account
	if key == "" && token == "" && isDefaultAccount {
		key, token = os.Getenv(envKey), os.Getenv(envSAS)
	}
	return strings.TrimSpace(key), strings.TrimPrefix(strings.TrimSpace(token), "?")
}

// newClient makes no request. It avoids the SDK's default credential chain, which probes a metadata
// address and runs command-line tools.
func newClient(cfg config, transport http.RoundTripper) (*service.Client, error) {
	options := &service.ClientOptions{ClientOptions: clientOptions(transport)}
	options.PerCallPolicies = []policy.Policy{startFromPolicy{}, versionPolicy{}}
	key, token := secretsOf(cfg.account)
	switch {
	case key != "" && token != "":
		return nil, errors.New("both " + envKey + " and " + envSAS + " are set; unset one of them")
	case key != "":
		credential, err := service.NewSharedKeyCredential(cfg.account, key)
		if err != nil {
			return nil, errors.New(envKey + " is not base64; set it to an access key of the storage account")
		}
		return service.NewClientWithSharedKeyCredential(cfg.serviceURL()+"/", credential, options)
	case token != "":
		query, err := url.ParseQuery(token)
		if err != nil || !query.Has("sig") || strings.Contains(token, "?") {
			return nil, errors.New(envSAS + " is not a SAS token; set it to the part of the SAS URL after the question mark")
		}
		return service.NewClientWithNoCredential(cfg.serviceURL()+"/?"+query.Encode(), options)
	case os.Getenv(envTokenFile) != "":
		credential, err := newWorkloadIdentity(cfg, transport)
		if err != nil {
			return nil, err
		}
		return service.NewClient(cfg.serviceURL()+"/", credential, options)
	}
	return nil, fmt.Errorf("no credentials for account %s; %s", cfg.account, credentialAdvice)
}

func clientOptions(transport http.RoundTripper) azcore.ClientOptions {
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return azcore.ClientOptions{
		Transport: &http.Client{Transport: transport, CheckRedirect: noRedirects},
		Retry:     policy.RetryOptions{MaxRetries: -1},
	}
}

// workloadIdentity exchanges a Kubernetes service account's token for an access token.
type workloadIdentity struct{ source azcore.TokenCredential }

func newWorkloadIdentity(cfg config, transport http.RoundTripper) (azcore.TokenCredential, error) {
	if !strings.HasPrefix(cfg.serviceURL(), "https://") {
		return nil, errors.New("a workload identity needs an https endpoint; correct the store's URL")
	}
	source, err := azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{
		ClientOptions:            clientOptions(transport),
		DisableInstanceDiscovery: true, // contact only AZURE_AUTHORITY_HOST
	})
	if err != nil {
		return nil, fmt.Errorf("workload identity: %w; check AZURE_CLIENT_ID and AZURE_TENANT_ID", err)
	}
	return workloadIdentity{source}, nil
}

// GetToken hides the caller's context values, or its requests would be recorded as the store's.
// Its errors omit the response's text, which may quote a token.
func (w workloadIdentity) GetToken(caller context.Context, options policy.TokenRequestOptions) (azcore.AccessToken, error) {
	const name = "the workload identity of " + envTokenFile
	ctx, cancel := context.WithTimeout(context.Background(), s3wire.SourceTimeout)
	defer cancel()
	defer context.AfterFunc(caller, cancel)()
	token, err := w.source.GetToken(ctx, options)
	if err == nil || caller.Err() != nil {
		return token, caller.Err()
	}
	var failed *azidentity.AuthenticationFailedError
	if errors.As(err, &failed) && failed.RawResponse != nil {
		refused := s3wire.Refused(name, failed.RawResponse.StatusCode, "")
		if errors.Is(refused.Kind, objstore.ErrDenied) {
			refused.Next = "check AZURE_CLIENT_ID, AZURE_TENANT_ID and the identity's federated credential"
		}
		return token, refused
	}
	_, unreadable := os.ReadFile(os.Getenv(envTokenFile)) // the SDK does not wrap this error
	return token, s3wire.Unreached(name, cmp.Or(unreadable, err))
}
