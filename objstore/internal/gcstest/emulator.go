package gcstest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
)

// WithComposeConditions is a proxy for fake-gcs-server that enforces the condition of a compose
// request, which that emulator ignores. It changes nothing else.
func WithComposeConditions(emulator *url.URL) http.HandlerFunc {
	proxy := httputil.NewSingleHostReverseProxy(emulator)
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}
	var composing sync.RWMutex
	return func(w http.ResponseWriter, r *http.Request) {
		destination, isCompose := strings.CutSuffix(r.URL.EscapedPath(), "/compose")
		switch {
		case isCompose:
			composing.Lock()
			defer composing.Unlock()
			current := httptest.NewRecorder()
			proxy.ServeHTTP(current, httptest.NewRequest(http.MethodGet, destination, nil))
			var o object // the error for a missing object leaves generation 0
			if json.Unmarshal(current.Body.Bytes(), &o) != nil || !matches(&o, r.URL.Query().Get("ifGenerationMatch")) {
				Refuse(w, http.StatusPreconditionFailed, "conditionNotMet", "Precondition Failed")
				return
			}
		case r.Method != http.MethodGet:
			composing.RLock()
			defer composing.RUnlock()
		}
		proxy.ServeHTTP(w, r)
	}
}
