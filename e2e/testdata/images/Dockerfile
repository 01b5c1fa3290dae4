FROM debian
RUN apt-get update -qq && apt-get install -y -qq --no-install-recommends nodejs && rm -r /usr/share/doc /usr/share/man
WORKDIR /app
COPY server.js .
ARG VERSION
RUN echo v$VERSION >version
USER www-data
CMD ["node", "server.js"]
