package node

import (
	"strings"
	"testing"
)

func TestUnlinkedDriverNamesItsImport(t *testing.T) {
	for url, driver := range map[string]string{"azblob://logs": "objstore/azurestore", "gs://logs": "objstore/gcsstore"} {
		if _, err := registeredScheme(url); err == nil || !strings.Contains(err.Error(), driver) {
			t.Errorf("%s: got %v, want an error that names %s", url, err, driver)
		}
	}
}
