#!/bin/sh
# Makes the files in this directory with OpenSSL 3.0, faketime and keytool. They protect nothing. Every store has the password "secret".
set -eu
cd "$(dirname "$0")"
rm -f ./*.pem ./*.key ./*.der ./*.p12 ./*.jks
openssl() { faketime 2020-01-01 openssl "$@"; }
DAYS="-days 36500"
EC="ec -pkeyopt ec_paramgen_curve"
NAME="subjectAltName=DNS:localhost"

# self_signed FILE CN KIND
self_signed() { openssl req -x509 -nodes $DAYS -subj "/CN=$2" -keyout "$1.key" -out "$1.pem" -newkey $3; }
# issue FILE KEY CA EXTENSIONS [OPTION]
issue() {
    echo "$4" > extensions
    openssl req -new -key "$2.key" -subj /CN=localhost |
        openssl x509 -req $DAYS -CA "$3.pem" -CAkey "$3.key" -out "$1.pem" ${4:+-extfile extensions} ${5:-}
    rm extensions
}

self_signed ca ca "$EC:P-384"
for curve in 256 384 521; do
    self_signed "p$curve" localhost "$EC:P-$curve"
    openssl ec -no_public -in "p$curve.key" -out "p$curve-bare-sec1.key"
    openssl pkcs8 -topk8 -nocrypt -in "p$curve-bare-sec1.key" -out "p$curve-bare-pkcs8.key"
done
for kind in ed25519 ed448; do self_signed $kind localhost $kind; done
for bits in 1024 2048; do self_signed "rsa$bits" localhost "rsa:$bits"; done

issue leaf p256 ca "$NAME" -sha512
issue sha1 p256 ca "$NAME" -sha1
issue v1 p256 ca ""
issue v1-rsa rsa2048 ca ""
openssl x509 -in leaf.pem -outform DER -out leaf.der
openssl pkcs8 -topk8 -nocrypt -in p256.key -outform DER -out key.der

encrypt() { openssl pkcs8 -topk8 -in p256.key -passout pass:secret "$@"; }
encrypt -out aes.key
encrypt -out aes.der -outform DER
encrypt -out des3.key -v2 des3 -v2prf hmacWithSHA1
encrypt -out pbe.key -v1 PBE-SHA1-3DES
encrypt -out md5.key -v1 PBE-MD5-DES -provider legacy -provider default
openssl ec -in p256.key -aes128 -passout pass:secret -out traditional.key

bundle() { openssl pkcs12 -export -in leaf.pem -inkey p256.key -certfile ca.pem -name own "$@"; }
bundle -out openssl.p12 -passout pass:secret
bundle -out legacy.p12 -passout pass:secret -legacy
bundle -out open.p12 -passout pass: -keypbe NONE -certpbe NONE -nomac
keytool -genkeypair -keyalg EC -dname CN=localhost -startdate 2020/01/01 -validity 36500 -keystore keytool.p12 -storepass secret
keytool -importcert -noprompt -file ca.pem -keystore trust.p12 -storepass secret
keytool -importcert -noprompt -file ca.pem -keystore trust.jks -storetype JKS -storepass secret
LC_ALL=C.UTF-8 keytool -importkeystore -srckeystore openssl.p12 -srcstorepass secret -srcalias own \
    -destkeystore keystore.jks -deststoretype JKS -deststorepass secret -destkeypass 'sécret€'
cp openssl.p12 two.p12
keytool -genkeypair -keyalg EC -dname CN=other -startdate 2020/01/01 -validity 36500 -keystore two.p12 -storepass secret
rm ca.key
