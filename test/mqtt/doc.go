// Package mqtt tests MQTT against broker processes. The cases are listed by id in docs/contributing/behaviour.md.
package mqtt
