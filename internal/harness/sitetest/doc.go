// Package sitetest runs a deployment with real writers in memory and in virtual time. It imports
// neither the broker nor the services built on it, so that their own tests can share it.
package sitetest
