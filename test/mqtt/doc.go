// Package mqtt tests MQTT against broker processes. The cases are listed by id in docs/reference/behaviour.md.
package mqtt
