// Package limits tests that slow, large and hostile clients cost a broker process bounded memory and time, and its quotas.
package limits
