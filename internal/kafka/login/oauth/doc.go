// Package oauth verifies SASL OAUTHBEARER logins against an OpenID Connect issuer.
//
// A token is a JWT signed with one of the issuer's published keys. Its issuer,
// audience, expiry and not-before time are checked, and one claim names the
// principal. The not-before time may be up to five minutes in the future, to
// allow for clock skew. The expiry has no such allowance.
//
// Keys come from discovery, or from a configured URL or file.
//
// Keys are cached. They are refreshed every minute, and when no cached key
// verifies a token, but at most once per second. A failed refresh keeps the
// cached keys, so an issuer's outage affects only tokens signed with new keys.
//
// Errors and logs contain no part of a token. Opaque tokens are not supported.
package oauth
