package httpapi

import "net/http"

const protectedPattern = retentionPattern + "/protected"

// prefixProtection is the response to a change of deletion protection.
type prefixProtection struct {
	Prefix    string `json:"prefix"`
	Protected bool   `json:"protected"`
}

func (s *server) listProtected(w http.ResponseWriter, r *http.Request) ([]string, error) {
	return s.session(w, r).ProtectedPrefixes(r.Context())
}

// changeProtection serves PUT and DELETE.
func (s *server) changeProtection(w http.ResponseWriter, r *http.Request) (prefixProtection, error) {
	prefix, err := requiredPrefix(r.URL.Query())
	if err != nil {
		return prefixProtection{}, err
	}
	out := prefixProtection{Prefix: prefix, Protected: r.Method == http.MethodPut}
	return out, s.session(w, r).SetProtection(r.Context(), prefix, out.Protected)
}
