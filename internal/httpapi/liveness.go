package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/strandline/strandline/internal/server/health"
)

// dependenciesHeader carries health.Dependencies as JSON in the response to /healthz. That route needs no
// token, so a status can check the last known address of a writer without sending a secret there.
const dependenciesHeader = "Strandline-Dependencies"

// limitingHeader in the same response makes a status request /v1/limited.
const limitingHeader = "Strandline-Limiting"

func setDependencies(h http.Header, d health.Dependencies) {
	if value, err := json.Marshal(d); err == nil {
		h.Set(dependenciesHeader, string(value))
	}
}

// LivenessOf reads the headers of a response to /healthz.
func LivenessOf(h http.Header) health.Liveness {
	var d health.Dependencies
	if json.Unmarshal([]byte(h.Get(dependenciesHeader)), &d) != nil {
		d = health.Dependencies{} // an older release sends none
	}
	return health.Liveness{Run: h.Get(runHeader), Dependencies: d, Limiting: h.Get(limitingHeader) != ""}
}
