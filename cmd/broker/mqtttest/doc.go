// Package mqtttest tests MQTT against broker processes. The cases are listed by id in docs/behaviour.md.
package mqtttest
