package httpapi

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/server/access"
)

// CheckOrigin accepts an origin as browsers send it. Any site can have the origin "null", and "*"
// would open a server without tokens to every page that its user visits.
func CheckOrigin(origin string) error {
	u, err := url.Parse(origin)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || origin != strings.ToLower(u.Scheme+"://"+u.Host) ||
		strings.ContainsFunc(origin, func(r rune) bool { return r == '*' || r > '~' }) ||
		strings.HasSuffix(origin, ":") || u.Port() == map[string]string{"http": "80", "https": "443"}[u.Scheme] {
		return errors.New("use one origin like https://app.example.com or http://localhost:3000, in lower case and without a wildcard, path or default port")
	}
	return nil
}

// crossOrigin lets the pages of Deps.Origins use the API, and keeps other sites from changing anything.
// It never allows credentials, so a browser adds none to a request whose response a page can read.
func (s *server) crossOrigin(next http.Handler) http.Handler {
	protected := s.sameOrigin(next)
	if len(s.Origins) == 0 {
		return protected
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h, origin := w.Header(), r.Header.Get("Origin")
		h.Add("Vary", "Origin")
		if !slices.Contains(s.Origins, origin) {
			protected.ServeHTTP(w, r)
			return
		}
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Expose-Headers", "*")
		switch {
		case r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "":
			h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, DELETE")
			h.Set("Access-Control-Allow-Headers", "Authorization, *") // the wildcard excludes it
			h.Set("Access-Control-Max-Age", "600")
			w.WriteHeader(http.StatusNoContent)
		case access.MayUseStoredCredentials(r):
			protected.ServeHTTP(w, r) // a form is sent with them, and without a preflight
		default:
			next.ServeHTTP(w, r)
		}
	})
}
