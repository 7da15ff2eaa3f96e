// Package ageing fills a cluster with what clients leave behind over months, and checks that it goes on serving.
package ageing
