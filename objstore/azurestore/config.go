package azurestore

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"strings"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const (
	scheme            = "azblob"
	lowerAlphanumeric = "abcdefghijklmnopqrstuvwxyz0123456789"
)

// config is a parsed URL. It holds no secrets.
type config struct {
	space                     s3wire.Space
	account, endpoint, caFile string
	resource                  *url.URL // the account in the management API; nil if the URL has none
	limits                    s3wire.Limits
}

func parseURL(raw string) (config, error) {
	c := config{account: os.Getenv(envAccount)}
	form := s3wire.URLForm{Scheme: scheme, Want: "want azblob://CONTAINER/PREFIX?account=NAME", Keys: envKey + " or " + envSAS}
	if _, query, _ := strings.Cut(raw, "?"); strings.Contains(query, "sig=") {
		return c, errors.New("store URL: it holds a SAS token: put that into " + envSAS)
	}
	u, err := s3wire.ParseURL(raw, form, c.setOption)
	if err != nil {
		return c, err
	}
	if !isName(u.Host, lowerAlphanumeric+"-", 63) {
		return c, fmt.Errorf("store URL %s: a container's name has 3 to 63 lower-case letters, digits and hyphens: %s", objstore.Shown(raw), form.Want)
	}
	if !isName(c.account, lowerAlphanumeric, 24) {
		return c, fmt.Errorf("store URL %s: set account= to the storage account's name, which has 3 to 24 lower-case letters and digits", objstore.Shown(raw))
	}
	if c.resource != nil && !strings.EqualFold(path.Base(c.resource.Path), c.account) {
		return c, fmt.Errorf("store URL %s: resource= names another account than %s; correct one of them", objstore.Shown(raw), c.account)
	}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" && objstore.CheckKey(prefix) != nil {
		return c, fmt.Errorf("store URL %s: use only letters, digits and ._~=- between the slashes of the prefix", objstore.Shown(raw))
	}
	c.space, err = s3wire.NewSpace(u.Host, u.Path)
	return c, err
}

func isName(s, alphabet string, longest int) bool {
	return len(s) >= 3 && len(s) <= longest && strings.Trim(s, alphabet) == ""
}

func (c *config) setOption(name, value string) (err error) {
	switch name {
	case "account":
		c.account = value
	case "endpoint":
		c.endpoint = strings.TrimRight(value, "/")
		if !isEndpoint(c.endpoint) {
			return errors.New("endpoint: want https://HOST or http://HOST:PORT/ACCOUNT, without credentials or a query")
		}
	case "resource":
		c.resource, err = parseResource(value)
	case "ca":
		c.caFile = value
	case "concurrency":
		_, err = c.limits.Option(name, value)
	default:
		return fmt.Errorf("unknown option %.20q: use account, endpoint, resource, ca or concurrency", name)
	}
	return err
}

// parseResource reads an account's resource ID, which may follow another cloud's management endpoint.
func parseResource(id string) (*url.URL, error) {
	if strings.HasPrefix(id, "/") {
		id = "https://management.azure.com" + id
	}
	const form = "https://*/subscriptions/?*/resourcegroups/?*/providers/microsoft.storage/storageaccounts/?*"
	isAccount, _ := path.Match(form, strings.ToLower(id)) // the pattern is valid
	if !isAccount || !isEndpoint(id) {
		return nil, errors.New("resource: want the account's resource ID, as az storage account show --query id prints it")
	}
	return url.Parse(id)
}

func isEndpoint(s string) bool {
	u, err := url.Parse(s)
	if err != nil || strings.ContainsAny(s, "@?#&;%+= ") {
		return false
	}
	return u.Host != "" && (u.Scheme == "https" || u.Scheme == "http")
}

func (c config) publicEndpoint() string { return "https://" + c.account + ".blob.core.windows.net" }

func (c config) serviceURL() string { return cmp.Or(c.endpoint, c.publicEndpoint()) }

func (c config) name() string {
	name := scheme + "://" + c.space.Path() + "?account=" + c.account
	if c.serviceURL() != c.publicEndpoint() {
		name += "&endpoint=" + c.endpoint
	}
	return name
}
