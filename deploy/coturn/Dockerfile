# coturn with the files of this folder, for ../compose.yaml. The secret stays outside of the image.
FROM coturn/coturn:4.18.0
# The image's user is nobody.
COPY --chown=65534:65534 start.sh turnserver.conf /etc/coturn/
