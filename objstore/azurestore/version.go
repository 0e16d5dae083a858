package azurestore

import (
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
)

// apiVersion is the first version of the Blob API with startFrom. The SDK would send its own, which
// depends on the program that embeds the driver, and can be newer than an account accepts.
const apiVersion = "2026-02-06"

// versionPolicy sets the API version before the request is signed.
type versionPolicy struct{}

func (versionPolicy) Do(req *policy.Request) (*http.Response, error) {
	header := req.Raw().Header
	delete(header, "x-ms-version") // the SDK does not use the canonical spelling
	header.Set("x-ms-version", apiVersion)
	return req.Next()
}
