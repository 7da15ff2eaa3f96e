#!/bin/sh
# Makes the stores of this directory with keytool and OpenSSL 3. "issuer" signs the broker's certificate, "clients" nothing here.
set -eu
rm -f ./*.jks ./*.p12 ./*.pem
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 36500"
$new -subj /CN=issuer -keyout issuer.key -out issuer.crt
$new -subj /CN=clients -keyout clients.key -out clients.crt
$new -subj /CN=broker -keyout broker.key -out broker.pem -CA issuer.crt -CAkey issuer.key
for cipher in PBE-SHA1-3DES PBE-SHA1-2DES PBE-SHA1-RC4-128; do
	openssl pkcs8 -topk8 -v1 $cipher -provider legacy -provider default -in broker.key -passout pass:sesame -out $cipher.pem
done
openssl pkcs8 -topk8 -scrypt -in broker.key -passout pass:sesame -out scrypt.pem
export="openssl pkcs12 -export -name broker -inkey broker.key -in broker.pem -passout pass:sesame"
$export -certfile issuer.crt -out chain.p12
$export -out leaf.p12
trust() { # trust STORE NAME [OPTION...]
  store=$1 name=$2
  shift 2
  keytool -importcert -noprompt -storepass sesame -alias "$name" -file "$name.crt" -keystore "$store" "$@"
}
cp chain.p12 both.p12 && trust both.p12 clients
$export -legacy -out legacy.p12 # RC2, as Java 8 wrote it
trust leaf.p12 issuer
keytool -importkeystore -srckeystore both.p12 -srcstorepass sesame -destkeystore both.jks -deststoretype JKS -deststorepass sesame
cp both.jks keypass.jks && keytool -keypasswd -keystore keypass.jks -storepass sesame -alias broker -new sesame-key
cp both.jks two.jks && keytool -genkeypair -keystore two.jks -storepass sesame -keypass sesame -alias second -keyalg EC -dname CN=second -validity 36500
trust trust.jks clients -storetype JKS
rm ./*.key ./*.crt
