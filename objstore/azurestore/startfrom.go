package azurestore

import (
	"net/http"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
)

// startFromTag begins a marker that holds a blob's name. No marker of the store has a line break.
const startFromTag = "\n"

// startFromPolicy turns such a marker into the startFrom parameter before the request is signed.
// azblob 1.8.0 ignores its StartFrom option, and later versions link Apache Arrow.
type startFromPolicy struct{}

func (startFromPolicy) Do(req *policy.Request) (*http.Response, error) {
	query := req.Raw().URL.Query()
	if name, tagged := strings.CutPrefix(query.Get("marker"), startFromTag); tagged {
		query.Del("marker")
		query.Set("startFrom", name)
		req.Raw().URL.RawQuery = query.Encode()
	}
	return req.Next()
}
