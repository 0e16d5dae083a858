package cli

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"runtime"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/server/access"
)

// Importing net/http/pprof registers its handlers on the default mux. This program never serves that
// mux, but one that embeds the library may, so no other package may import it.

const (
	profilesPath = "/debug/pprof/"
	// The runtime records no contention by default. These rates cost little under load.
	mutexEventsPerSample = 100
	blockedTimePerSample = 10 * time.Millisecond
)

// checkProfiles refuses --pprof where nothing tells an administrator from another remote caller.
// Neither a client certificate nor a proxy does.
func (f *accessFlags) checkProfiles(flag, address string) error {
	if !f.profiles {
		return nil
	}
	if address == "" {
		return errors.New("--pprof needs an address to serve on: set " + flag)
	}
	host, _, _ := net.SplitHostPort(address) // an invalid address has no host, so it is not loopback
	if f.tokens != "" || loopback(host) {
		return nil
	}
	return fmt.Errorf("--pprof: %s %s is not loopback, so profiles need an admin token: set --token-file", flag, address)
}

// withProfiles adds Go's profiles to a server's routes, if --pprof is set. They bypass the limits on
// requests, because an overloaded server is the one to profile.
func (o *openAccess) withProfiles(routes http.Handler) http.Handler {
	if !o.profiles {
		return routes
	}
	runtime.SetMutexProfileFraction(mutexEventsPerSample)
	runtime.SetBlockProfileRate(int(blockedTimePerSample))
	profiles := profileRoutes()
	if o.tokens != nil {
		profiles = o.tokens.Guard(access.Admin, profiles)
	}
	mux := http.NewServeMux()
	mux.Handle("GET "+profilesPath, profiles)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Other requests avoid the mux, which would redirect paths that the API refuses.
		if strings.HasPrefix(r.URL.Path+"/", profilesPath) {
			mux.ServeHTTP(w, r)
			return
		}
		routes.ServeHTTP(w, r)
	})
}

func profileRoutes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc(profilesPath, pprof.Index)
	mux.HandleFunc(profilesPath+"profile", pprof.Profile)
	mux.HandleFunc(profilesPath+"trace", pprof.Trace)
	mux.HandleFunc(profilesPath+"symbol", pprof.Symbol)
	mux.HandleFunc(profilesPath+"cmdline", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "the command line is not served, because it can contain a password", http.StatusNotFound)
	})
	return mux
}
