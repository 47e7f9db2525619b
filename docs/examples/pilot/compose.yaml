# The application before the pilot: a storefront that reads its products from a catalog service.
# The file catalog-password.txt is not committed; `run` generates it.
name: shop
services:
  catalog:
    image: tutti.local/sys:busybox
    command:
    - sh
    - -ec
    - |
      [ -e /data/products ] || echo "tea, coffee" >/data/products
      echo "/:web:$$(cat /run/secrets/catalog-password)" >/tmp/httpd.conf
      exec httpd -f -p 9000 -h /data -c /tmp/httpd.conf
    secrets: [catalog-password]
    volumes: ["products:/data"]
    expose: ["9000"]
    healthcheck:
      test: [CMD, nc, 127.0.0.1, "9000", -e, "true"]
      interval: 2s
    stop_grace_period: 1s
  web:
    image: tutti.local/sys:busybox
    command:
    - sh
    - -ec
    - |
      url="http://web:$$(cat /run/secrets/catalog-password)@catalog:9000/products"
      until products=$$(timeout 5 wget -qO- "$$url"); do sleep 1; done
      mkdir /tmp/www
      echo "$$GREETING: $$products" >/tmp/www/index.html
      exec httpd -f -p 8080 -h /tmp/www
    environment:
      GREETING: Welcome
    secrets: [catalog-password]
    ports: ["8080:8080"]
    depends_on:
      catalog: {condition: service_healthy}
    healthcheck:
      test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1:8080/"]
      interval: 2s
      start_period: 2m
    stop_grace_period: 1s
    deploy:
      replicas: 2
secrets:
  catalog-password: {file: ./catalog-password.txt}
volumes:
  products: {}
