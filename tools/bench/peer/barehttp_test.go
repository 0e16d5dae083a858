package peer

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func TestSyncingHandlerStoresBeforeItResponds(t *testing.T) {
	file, err := openBare(t.TempDir(), 0)
	if err != nil {
		t.Fatal(err)
	}
	log := commitFor(file)
	post := func() int {
		w := httptest.NewRecorder()
		syncingHandler(log).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader("row")))
		return w.Code
	}
	code := post()
	stored, err := os.ReadFile(file.file.Name())
	if code != http.StatusOK || err != nil || !strings.HasSuffix(string(stored), "row") {
		t.Errorf("status %d, and the file has %q: %v", code, stored, err)
	}
	mustClose(t, log)
	if post() == http.StatusOK {
		t.Error("a row was acknowledged after the log had closed")
	}
}
