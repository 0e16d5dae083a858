package oidctest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/go-jose/go-jose/v4"
)

func (i *Issuer) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/openid-configuration", i.serveDiscovery)
	mux.HandleFunc("GET /keys", i.serveKeys)
	mux.HandleFunc("POST /token", i.serveToken)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if i.down.Load() {
			refuse(w, http.StatusServiceUnavailable, "temporarily_unavailable")
			return
		}
		mux.ServeHTTP(w, r)
	})
}

func (i *Issuer) serveDiscovery(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q,"token_endpoint":%q}`, i.URL, i.KeysURL, i.TokenURL)
}

func (i *Issuer) serveKeys(w http.ResponseWriter, _ *http.Request) {
	// A write fails only if the client has disconnected.
	_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: i.PublicKeys()})
}

func (i *Issuer) serveToken(w http.ResponseWriter, r *http.Request) {
	if r.PostFormValue("grant_type") != "client_credentials" {
		refuse(w, http.StatusBadRequest, "unsupported_grant_type")
		return
	}
	client, secret, inHeader := r.BasicAuth()
	if !inHeader {
		client, secret = r.PostFormValue("client_id"), r.PostFormValue("client_secret")
	}
	if client == "" || secret != ClientSecret {
		refuse(w, http.StatusUnauthorized, "invalid_client")
		return
	}
	lifetime := time.Duration(i.lifetime.Load())
	i.granted.Add(1)
	fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":%d}`, i.Token(client, lifetime), lifetime/time.Second)
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"error":%q}`, code)
}
