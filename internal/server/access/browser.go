package access

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"
)

// Presented returns the token in the values of an Authorization header: a bearer token, or the
// password of Basic authentication with any user name. It returns "" unless there is exactly one.
func Presented(headers []string) string {
	encoded := credentials(headers, "basic ")
	if encoded == "" {
		return credentials(headers, "bearer ")
	}
	decoded, err := base64.StdEncoding.DecodeString(encoded)
	if _, password, _ := strings.Cut(string(decoded), ":"); err == nil && checkToken(password) == nil {
		return password
	}
	return ""
}

func credentials(headers []string, scheme string) string {
	if len(headers) != 1 || len(headers[0]) <= len(scheme) || !asciiEqualFold(headers[0][:len(scheme)], scheme) {
		return ""
	}
	return strings.TrimLeft(headers[0][len(scheme):], " ")
}

// MayUseStoredCredentials reports whether a request has credentials that a browser can add by
// itself. A page has to know a bearer token, and needs a preflight to send it.
func MayUseStoredCredentials(r *http.Request) bool {
	authorization := r.Header.Values("Authorization")
	return credentials(authorization, "bearer ") == "" &&
		(len(authorization) > 0 || r.Header.Get("Cookie") != "" || r.TLS != nil && len(r.TLS.PeerCertificates) > 0)
}

// basicFromOtherSite reports whether another site may have made a browser send a stored password,
// with a form, an image or a link. No response asks for Basic, but a proxy's can.
func basicFromOtherSite(r *http.Request) bool {
	if credentials(r.Header.Values("Authorization"), "basic ") == "" {
		return false
	}
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" {
		return site != "same-origin" && site != "none"
	}
	if origin := r.Header.Get("Origin"); origin != "" {
		u, err := url.Parse(origin)
		return err != nil || u.Host != r.Host
	}
	// Over plain HTTP a browser's GET has neither header, but no page can remove these two.
	return strings.HasPrefix(r.UserAgent(), "Mozilla/") && len(r.Header.Values("Accept-Language")) > 0
}
