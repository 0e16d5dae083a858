// Package oidctest runs an OpenID Connect issuer on loopback for tests. It has
// discovery, key rotation, outages and a client-credentials token endpoint.
//
// The endpoint accepts any client ID with ClientSecret, and uses the ID as the
// token's subject. Java clients must list TokenURL in the system property
// org.apache.kafka.sasl.oauthbearer.allowed.urls.
package oidctest
